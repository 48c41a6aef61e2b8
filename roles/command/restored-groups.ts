// SPDX-License-Identifier: Apache-2.0
// Fits together Raft groups that were copied at different times (D-1051).
import { type BackupHead, GroupLogs } from '#backup'
import { pagesOf } from '#base/collection/kv-pages'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Kv, KvPair, KvRange } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import { parseRfc3339 } from '#base/text/rfc3339'
import { appendTimeOf, kindOfLog, type LogKind, rewindRetainedMark, withoutNodes } from '#engine'
import { cataloguedLogOf, keysOfMetaGroup, RestoredMeta, skipSessionEpochs } from '#meta'
import { WAL_DIRECTORY } from '../compose/node.ts'
import { initialLogsOf, META_COPY_ORDER, storedMetaGroups } from '../wiring/backup-groups.ts'
import { GROUP } from '../wiring/group-ids.ts'
import { directoryOf } from '../wiring/independent-groups.ts'
import { directoryOfLog } from './log-directory.ts'

/** Covers clock skew, and retained messages that were still on their way to the metadata when the backup began. */
const RETAINED_MARGIN_MS = 60_000
/** Merging needs space for one more file per stripe. */
const SEGMENT_BYTES_MAX = 64 * 1024 * 1024

export type StoredLogs = ReadonlyMap<number, LogKind & { readonly topic: string | undefined }>

export const createGroupLogs = (ports: Pick<Ports, 'disk' | 'clock'>, { nodeId, engine }: Config): GroupLogs =>
  new GroupLogs(ports, {
    nodeId,
    segmentBytes: Math.min(engine.segmentBytes, SEGMENT_BYTES_MAX),
    dedicatedDirectoryOf: (group) => directoryOf(group - GROUP.log),
    rewrite: withoutNodes,
    appendTimeOf,
  })

export const finishGroupLogs = (groups: GroupLogs, logs: StoredLogs): Promise<void> =>
  groups.finish((group, hasEntries) => {
    const kind = logs.get(group - GROUP.log)
    return kind === undefined ? WAL_DIRECTORY : directoryOfLog(group - GROUP.log, kind, hasEntries)
  })

/** Completes the restore of a collected backup. Rejects with dataDamaged if a group is missing. */
export async function finishCollected(kv: Kv, config: Config, { createdAt }: BackupHead, groups: GroupLogs): Promise<void> {
  const logs = await adaptMeta(kv, config, groups.deleted)
  const meta = await Promise.all(META_COPY_ORDER.map((kind) => storedMetaGroups(kv, config, kind)))
  const expected = [...meta.flat(), ...[...logs.keys()].map((log) => GROUP.log + log)]
  const missing = expected.find((group) => !groups.has(group))
  if (missing !== undefined) throw new PlatformError(ERROR_CODES.dataDamaged, `the backup lacks raft group ${missing}`)
  const sinceMs = (parseRfc3339(createdAt) ?? 0) - RETAINED_MARGIN_MS
  for (const [log, { storage }] of logs) await rewindRetainedMark(kv, log, storage === 'segment', sinceMs)
  await finishGroupLogs(groups, logs)
}

/** Removes the old cluster's nodes and deleted logs from the metadata, and skips the ids that newer copies of the logs may contain. */
export async function adaptMeta(
  kv: Kv,
  config: Config,
  deletedGroups: ReadonlySet<number> = new Set(),
  producerIdsSkipped?: number,
): Promise<StoredLogs> {
  const meta = new RestoredMeta(config.nodeId, GROUP, producerIdsSkipped)
  await rewritePairs(kv, keysOfMetaGroup(GROUP.metadata), (pair) => {
    const log = cataloguedLogOf(pair)
    return log !== undefined && deletedGroups.has(GROUP.log + log.id) ? undefined : meta.take(pair)?.value
  })
  await kv.write(meta.extraPairs(), { sync: false })
  await skipSessionEpochs(kv, GROUP.metadata, await storedMetaGroups(kv, config, 'data'))
  return storedLogsOf(config, meta)
}

function storedLogsOf(config: Config, meta: RestoredMeta): StoredLogs {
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
  const view = kv.iterate(range)
  try {
    for await (const page of pagesOf(view)) {
      const changes = page.flatMap((pair) => {
        const value = newValue(pair)
        return value?.equals(pair.value) === true ? [] : [{ key: pair.key, value }]
      })
      await kv.write(changes, { sync: false })
    }
  } finally {
    await view.close()
  }
}
