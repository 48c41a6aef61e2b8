// SPDX-License-Identifier: Apache-2.0
// The log positions in the metadata: cursors, subscriptions, retained messages, the progress of connectors and Kafka's offsets.
import { pagesIn } from '#base/collection/kv-pages'
import type { Kv } from '#base/port/kv'
import { rewindProgress } from '#connector'
import type { LogId, Position } from '#contract/client/engine-client'
import { META_RANGE, rewindMeta } from '#meta'
import { markRestoredOffsets } from '#protocol'
import type { RestoreFacts, RestoreTarget } from '../input.ts'
import { readReplicas } from '../load/surviving-replicas.ts'
import { type LogEnds, rewritePairs, type StoredLogs } from '../stored-state.ts'

/** Kafka's offsets are only marked. Their coordinator clamps them, because it knows the log of each partition. */
export async function clampPositions({ kv }: RestoreTarget, { logs, ends, history }: RestoreFacts): Promise<void> {
  const clamp = (log: LogId, position: Position): Position => (logs.has(log) ? Math.min(position, ends.get(log) ?? 0) : position)
  // Entries that were applied after unpacking may have added tenants and logs.
  for await (const page of pagesIn(kv, META_RANGE)) for (const pair of page) history?.epochs.take(pair)
  await rewritePairs(kv, META_RANGE, (pair) =>
    rewindMeta(
      pair,
      clamp,
      (item) => (history && markRestoredOffsets(item, () => history.epochs.epochOf(pair))) ?? rewindProgress(item, clamp, true),
    ),
  )
}

export const clearLinkCheckpoints = ({ kv }: RestoreTarget): Promise<void> =>
  rewritePairs(kv, META_RANGE, (pair) => rewindMeta(pair, (_log, position) => position, rewindProgress))

export async function furthestPositions(kv: Kv): Promise<LogEnds> {
  const furthest = new Map<LogId, Position>()
  const note = (log: LogId, position: Position): Position => {
    furthest.set(log, Math.max(furthest.get(log) ?? 0, position))
    return position
  }
  for await (const page of pagesIn(kv, META_RANGE)) for (const pair of page) rewindMeta(pair, note, rewindProgress)
  return furthest
}

/** One warning for each log that ends before a position. The ends are read from the disk, because a loader's facts may be wrong. */
export async function verifyPositions(target: RestoreTarget, logs: StoredLogs): Promise<readonly string[]> {
  const replicas = await readReplicas({ ...target, node: target.config.nodeId }, logs)
  return [...(await furthestPositions(target.kv))].flatMap(([log, position]) => {
    const end = replicas.get(log)?.log.end ?? 0
    if (!logs.has(log) || position <= end) return []
    return `log ${log} ends at offset ${end}, but a cursor is at ${position}: its consumer may skip the next ${position - end} messages`
  })
}
