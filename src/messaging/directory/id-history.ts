// SPDX-License-Identifier: Apache-2.0
// Keeps record ids stable across restores (D-981). A restored cluster generates a new id prefix, because it assigns lost positions again. The restore
// notes where each log ended, and records before that end keep the prefix of the cluster that stored them.
//
//   'connector-ids'          the prefix of this cluster
//   'connector-identity'     after a restore that took over, the prefix by which other systems know this cluster
//   'connector-id-history'   JSON [{"prefix", "ends": {LOG: POSITION}}…], the oldest cluster first
//   'rebuild-count'          in decimal digits, how many of those restores had logs from different times
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Random } from '#base/port/random'
import type { LogId, Position } from '#contract/client/engine-client'
import type { KvClient } from '#contract/client/kv-client'

const PREFIX_BYTES = 5

export const ID_PREFIX_KEY = Buffer.from('connector-ids')
export const IDENTITY_KEY = Buffer.from('connector-identity')
export const ID_HISTORY_KEY = Buffer.from('connector-id-history')
export const REBUILD_COUNT_KEY = Buffer.from('rebuild-count')

export type IdHistory = readonly { readonly prefix: string; readonly ends: Readonly<Record<LogId, Position>> }[]

const decodeIdHistory = (value: Buffer | undefined): IdHistory => (value === undefined ? [] : (JSON.parse(value.toString()) as IdHistory))

export const loadIdHistory = async (kv: KvClient): Promise<IdHistory> => decodeIdHistory((await kv.get(ID_HISTORY_KEY)).item?.value)

/** Undefined unless this cluster has taken over from another. */
export const loadIdentity = async (kv: KvClient): Promise<string | undefined> => (await kv.get(IDENTITY_KEY)).item?.value.toString()

const decodeRebuildCount = (value: Buffer | undefined): number => Number(value?.toString() ?? 0)

export const loadRebuildCount = async (kv: KvClient): Promise<number> => decodeRebuildCount((await kv.get(REBUILD_COUNT_KEY)).item?.value)

export const nextRebuildCount = (value: Buffer | undefined): Buffer => Buffer.from(String(decodeRebuildCount(value) + 1))

/** The cluster's record id prefix, in hex digits. The first caller generates it. */
export async function loadIdPrefix(kv: KvClient, random: Random): Promise<string> {
  const generated = random.bytes(PREFIX_BYTES).toString('hex')
  const reply = await kv.compareAndSet(ID_PREFIX_KEY, 0, Buffer.from(generated)).catch((error: unknown) => {
    if (!isPlatformError(error, ERROR_CODES.outcomeUnknown)) throw error
    return undefined
  })
  if (reply?.kind === 'done') return generated
  const found = reply?.item ?? (await kv.get(ID_PREFIX_KEY)).item
  return found === undefined ? await loadIdPrefix(kv, random) : found.value.toString()
}

/** The user property in which a connector's CONNECT gives its cluster's identity, and the CONNACK answers with the server's. */
export const CLUSTER_PROPERTY = 'robustmq-cluster'

/** The id by which other systems know this cluster. */
export const loadPublicId = async (kv: KvClient, random: Random): Promise<string> =>
  (await loadIdentity(kv)) ?? (await kv.get(ID_PREFIX_KEY)).item?.value.toString() ?? (await loadIdPrefix(kv, random))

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
