// SPDX-License-Identifier: Apache-2.0
// Loads the origin marks of archived records. A snapshot has none, because they would also cover the records that were never packed.
import { formatRfc3339 } from '#base/text/rfc3339'
import type { LogId } from '#contract/client/engine-client'
import type { Archive } from '#contract/client/pack-store'
import { parentIndexOf } from '#contract/client/stripe-lineage'
import { originPairs, type PackedMarks, PackReader, readPackedMarks, type SnapshotLogs, stripeNamed, unqualified } from '#engine'
import type { RestoredMeta } from '#meta'
import { SILENT } from '../../wiring/silent-logger.ts'
import { NO_METRICS } from '../../wiring/tenant-ports.ts'
import type { RestoreTarget } from '../input.ts'
import type { StoredLogs } from '../stored-state.ts'

/** Resolves with a warning for each log that may store an output twice. */
export async function loadArchivedMarks(
  { kv, clock, config }: RestoreTarget,
  archives: readonly Archive[],
  snapshot: { readonly meta: RestoredMeta; readonly logs: SnapshotLogs },
  logs: StoredLogs,
): Promise<readonly string[]> {
  const reader = new PackReader({ clock, disk: undefined, logger: SILENT, metrics: NO_METRICS }, () => 0)
  const marks = new Map<LogId, PackedMarks>()
  try {
    for (const [log, known] of snapshot.logs.logs)
      if (logs.get(log)?.isPartition === false) marks.set(log, await readPackedMarks(reader, archives, known))
  } finally {
    await reader.stop()
  }
  const parents = parentsOf(logs, snapshot.meta, config.engine.stripes)
  const inheritedBy = (log: LogId): readonly PackedMarks[] => {
    const parent = parents.get(log)
    return parent === undefined ? [] : [marks.get(parent) ?? [], inheritedBy(parent)].flat()
  }
  for (const [log, own] of marks) await kv.write(originPairs(log, own, inheritedBy(log)), { sync: false })
  return [...marks].flatMap(([log, { unreadUntilMs }]) =>
    unreadUntilMs === undefined
      ? []
      : `log ${log}: a link or transform that has been idle since ${formatRfc3339(unreadUntilMs)} may repeat its messages`,
  )
}

/** The log that each stripe was split off. */
function parentsOf(logs: StoredLogs, meta: RestoredMeta, initialCount: number): ReadonlyMap<LogId, LogId | undefined> {
  const stripes = [...logs].flatMap(([log, { storage }]) => {
    const name = meta.logs.get(log)?.topic
    const stripe = name === undefined ? { set: undefined, index: log % initialCount } : stripeNamed(name)
    return stripe === undefined ? [] : [{ log, set: `${unqualified(name ?? '').tenant} ${storage} ${stripe.set}`, index: stripe.index }]
  })
  const byAddress = new Map(stripes.map(({ log, set, index }) => [`${set} ${index}`, log]))
  return new Map(stripes.map(({ log, set, index }) => [log, byAddress.get(`${set} ${parentIndexOf(index, initialCount)}`)]))
}
