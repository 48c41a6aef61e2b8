// SPDX-License-Identifier: Apache-2.0
// Injected bugs in the move of a partition out of the write-ahead log, and in quiescence.
import type { Mutant } from './mutant.ts'

const INJECTED: readonly Omit<Mutant, 'hunt' | 'expected' | 'seedsMax'>[] = [
  {
    name: 'wal-partition-refers-to-its-entries',
    rule: 'R42',
    file: 'src/engine/log/store/state-writer.js',
    from: 'this.#source.storesInline ? this.#builders.inlineChunkBuilder',
    to: 'false ? this.#builders.inlineChunkBuilder',
  },
  {
    name: 'wal-partition-trusts-an-unfinished-move',
    rule: 'R42',
    file: 'src/raft/dynamic-groups.js',
    from: 'if (given.unclaimed.has(group.id))',
    to: 'if (false)',
  },
  {
    name: 'wal-partition-stays-in-the-wal-after-its-move',
    rule: 'R42',
    file: 'src/raft/location/log-move.js',
    from: 'await from.pipeline.writeOnce({ group: group.id, entries: [], dropped: true });',
    to: '',
  },
  {
    name: 'quiescent-follower-ignores-a-silent-node',
    rule: 'R14',
    file: 'src/raft/peer/quiescence/group-ticker.js',
    from: '++receiver.silentTicks >= this.#options.electionTicks',
    to: 'false',
  },
  {
    name: 'quiescent-leader-needs-no-quorum',
    rule: 'R14',
    file: 'src/raft/core/leader/replication.js',
    from: '(voter) => !down.includes(voter)',
    to: '() => true',
  },
  {
    name: 'quiescent-leader-ignores-a-silent-node',
    rule: 'R14',
    file: 'src/raft/peer/quiescence/group-ticker.js',
    from: 'sender.isUp !== wasUp',
    to: '!wasUp && sender.isUp',
  },
  {
    name: 'quiescent-leader-leaves-a-follower-behind',
    rule: 'R23',
    file: 'src/raft/core/leader/replication.js',
    from: "(state !== 'replicate' || quorumMatch < log.lastIndex)",
    to: 'false',
  },
]

export const PARTITION_MUTANTS: readonly Mutant[] = INJECTED.map((injected) => ({
  ...injected,
  hunt: 'partitions',
  expected: ['partition', 'report', 'liveness', 'ended itself', 'assertion'],
  seedsMax: 20,
}))
