#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Entrypoint for engine replicas that share one volume, because Compose cannot give each replica a named volume of its own.
#
#   container-engine.sh VOLUME node PROGRAM [OPTION...]
#
# Locks a numbered directory of VOLUME and execs the node, which inherits the lock. ROBUSTMQ_DATA_PATH, a path private to the container,
# becomes a link to that directory, so that `docker compose exec` finds the data too. Never deletes data.
set -eu

volume=$1
shift
link=$ROBUSTMQ_DATA_PATH
config=
preceding=
for word; do
  # The health check repeats the command line of process 1 with this option, also while that is still this script.
  if [ "$word" = --print-config ]; then exec "$@"; fi
  if [ "$preceding" = --config ]; then config=$word; fi
  preceding=$word
done

# Process 1 ignores signals that it has no handler for.
trap 'exit 0' TERM INT

say() { echo "robustmq: $*" >&2; }

# Sets $removed to the ids of removed nodes, one per line. Only the cluster knows them: an engine can be removed while it is stopped.
fetch_removed() {
  while :; do
    # Exit code 1 means that no node answers yet. Any other failure, such as an invalid configuration, is final.
    status=$("$1" "$2" ctl cluster status --json ${config:+--config "$config"}) || [ $? -eq 1 ] || exit 2
    removed=$(printf %s "$status" | "$1" -e '
      const { groups, members, problem } = JSON.parse(fs.readFileSync(0))
      if (!groups?.[0]?.isSaidByLeader) {
        console.error("robustmq: waiting for the meta nodes:", problem ?? "they have no leader")
        process.exit(1)
      }
      for (const { node, address } of members) if (address === "") console.log(String(node))
    ') && return
    sleep 2
  done
}

is_removed() {
  id=$(grep -so '"node_id":[0-9]*' "$1/identity") && echo "$removed" | grep -qx "${id#*:}"
}

# Directory numbers by preference: this container's previous one, then by last write, so that one left over from a scale-down comes last.
candidates() {
  {
    basename "$(readlink "$link")"
    (cd "$volume" && ls -dt -- */wal/* 2>/dev/null) | cut -d/ -f1
    ls "$volume"
  } | awk '/^[0-9]+$/ && !seen[$0]++'
}

# Sets $directory and locks it on descriptor 9.
lock_directory() {
  for number in $(candidates); do
    directory=$volume/$number
    if [ ! -d "$directory" ]; then continue; fi
    if is_removed "$directory"; then
      say "skipping $directory: its engine was removed from the cluster"
      continue
    fi
    exec 9<"$directory"
    if flock -n 9; then return; fi
  done
  # Docker restarts an engine that exits on its removal. If it joined as a new one, the scale-down would stop that one without a drain.
  if is_removed "$link"; then return 1; fi
  number=1
  while [ -e "$volume/$number" ]; do number=$((number + 1)); done
  directory=$volume/$number
  mkdir -m 700 "$directory" && sync "$volume" || exit 1
  exec 9<"$directory"
  flock 9 || exit 1
}

if [ -e "$link" ] && [ ! -L "$link" ]; then
  say "ROBUSTMQ_DATA_PATH=$link exists and is not a link: set it to an unused path outside $volume"
  exit 2
fi

removed=
while :; do
  if ls "$volume"/*/identity >/dev/null 2>&1; then fetch_removed "$@"; fi
  # Replicas choose one at a time, so that none creates a directory while others are exchanging theirs.
  exec 8<"$volume"
  flock 8
  if lock_directory; then break; fi
  exec 8<&- 9<&-
  say "this replica is idle because its engine was removed: scale down, or recreate the container to add a new engine"
  sleep 5
done

ln -sfn "$directory" "$link"
say "using $directory"
exec "$@" 8<&-
