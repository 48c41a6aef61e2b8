// SPDX-License-Identifier: Apache-2.0
// Reads and rewrites the state machines in a store that no node has open.
import { pagesIn } from '#base/collection/kv-pages'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Kv, KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { kindOfLog, type LogKind } from '#engine'
import { cataloguedLogOf, keysOfMetaGroup, META_RANGE, RestoredMeta } from '#meta'
import { initialLogsOf } from '../wiring/backup-groups.ts'
import { GROUP } from '../wiring/group-ids.ts'

/** All logs except those in memory. A stripe has no topic. */
export type StoredLogs = ReadonlyMap<LogId, LogKind & { readonly topic: string | undefined }>

export type LogEnds = ReadonlyMap<LogId, Position>

export const isMetaKey = (key: Buffer): boolean => key[0] === META_RANGE.gte[0]

/** Removes the old cluster's nodes and deleted logs from the root group. */
export async function detachRoot(kv: Kv, config: Config, deletedGroups: ReadonlySet<number> = new Set()): Promise<StoredLogs> {
  const meta = new RestoredMeta(config.nodeId)
  await rewritePairs(kv, keysOfMetaGroup(GROUP.metadata), (pair) => {
    const log = cataloguedLogOf(pair)
    return log !== undefined && deletedGroups.has(GROUP.log + log.id) ? undefined : meta.take(pair)?.value
  })
  return storedLogsOf(config, meta)
}

export function storedLogsOf(config: Config, meta: RestoredMeta): StoredLogs {
  const { stripes } = config.engine
  const initial = initialLogsOf(config)
  if (initial.some((log) => meta.logs.has(log)))
    throw new PlatformError(ERROR_CODES.configInvalid, `engine.stripes = ${stripes}, but the cluster had fewer: set what its engines had`)
  return new Map(
    [...initial, ...meta.logs.keys()].flatMap((log) => {
      const entry = meta.logs.get(log)
      const kind = kindOfLog(log, stripes, entry)
      return kind === undefined || kind.storage === 'memory' ? [] : [[log, { ...kind, topic: kind.isStripe ? undefined : entry?.topic }]]
    }),
  )
}

/** A pair for which `newValue` returns undefined is deleted. */
export async function rewritePairs(kv: Kv, range: KvRange, newValue: (pair: KvPair) => Buffer | undefined): Promise<void> {
  for await (const page of pagesIn(kv, range)) {
    const changes = page.flatMap((pair) => {
      const value = newValue(pair)
      return value?.equals(pair.value) === true ? [] : [{ key: pair.key, value }]
    })
    await kv.write(changes, { sync: false })
  }
}
