// SPDX-License-Identifier: Apache-2.0
// Keeps record ids stable across restores (D-981). A restored cluster generates a new id prefix, because it assigns lost positions again. The restore
// notes where each log ended, and records before that end keep the prefix of the cluster that stored them.
//
//   'connector-ids'          the prefix of this cluster
//   'connector-id-history'   JSON [{"prefix", "ends": {LOG: POSITION}}…], the oldest cluster first
import type { LogId, Position } from '#contract/client/engine-client'

export const ID_PREFIX_KEY = Buffer.from('connector-ids')
export const ID_HISTORY_KEY = Buffer.from('connector-id-history')

export type IdHistory = readonly { readonly prefix: string; readonly ends: Readonly<Record<LogId, Position>> }[]

export const decodeIdHistory = (value: Buffer | undefined): IdHistory =>
  value === undefined ? [] : (JSON.parse(value.toString()) as IdHistory)

/** Undefined for a record that this cluster stored. */
export function inheritedPrefix(history: IdHistory, log: LogId, position: Position): string | undefined {
  for (const { prefix, ends } of history) if (position < (ends[log] ?? 0)) return prefix
  return undefined
}

/** The history for a restored cluster, from the old cluster's two values and the ends of the restored logs. */
export function extendIdHistory(
  history: Buffer | undefined,
  prefix: Buffer | undefined,
  restoredEnds: ReadonlyMap<LogId, Position>,
): Buffer {
  const earlier = decodeIdHistory(history).map((cluster) => ({
    ...cluster,
    ends: Object.fromEntries([...restoredEnds].map(([log, end]) => [log, Math.min(end, cluster.ends[log] ?? 0)])),
  }))
  const latest = prefix === undefined ? [] : [{ prefix: prefix.toString(), ends: Object.fromEntries(restoredEnds) }]
  return Buffer.from(JSON.stringify([...earlier, ...latest]))
}
