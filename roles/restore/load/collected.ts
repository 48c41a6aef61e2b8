// SPDX-License-Identifier: Apache-2.0
// Loads a backup whose Raft groups were copied one after another, the logs after the metadata (D-1051).
import { bootstrapGroups, type OpenBackup } from '#backup'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import { createEmptyLog, isNodeRow, RESTORED_INDEX } from '#engine'
import { META_COPY_ORDER, storedMetaGroups } from '../../wiring/backup-groups.ts'
import { GROUP } from '../../wiring/group-ids.ts'
import type { Loaded, RestoreTarget } from '../input.ts'
import { directoryOfLog } from '../log-directory.ts'
import { createGroupLogs, finishGroupLogs } from '../raft-logs.ts'
import { detachRoot } from '../stored-state.ts'
import { type BackupReport, isPortable, unpack } from './unpack.ts'

/** Rejects with dataDamaged if a group is missing that the backup has not skipped. */
export async function loadCollected(target: RestoreTarget, backup: OpenBackup): Promise<Loaded<BackupReport>> {
  const { kv, config, part } = target
  const groups = createGroupLogs(target, config)
  const keeps = (pair: KvPair): boolean => isPortable(pair) && !isNodeRow(pair.key)
  const unpacked = await unpack(target, backup, { keeps, groups, skipsMessages: part === 'metadata' })
  const logs = await detachRoot(kv, config, groups.deleted)
  const meta = await Promise.all(META_COPY_ORDER.map((kind) => storedMetaGroups(kv, config, kind)))
  const expected = [...meta.flat(), ...[...logs.keys()].map((log) => GROUP.log + log)]
  const skipped = new Set(backup.head.skippedGroups)
  const missing = expected.find((group) => !groups.has(group) && !skipped.has(group))
  if (missing !== undefined) throw new PlatformError(ERROR_CODES.dataDamaged, `the backup lacks raft group ${missing}`)
  await finishGroupLogs(groups, logs)
  const lost = [...logs].filter(([log]) => skipped.has(GROUP.log + log))
  for (const [log] of lost) await createEmptyLog(kv, log)
  const empty = lost.map(([log, kind]) => ({ group: GROUP.log + log, applied: RESTORED_INDEX, directory: directoryOfLog(log, kind) }))
  await bootstrapGroups(target, config.nodeId, empty)
  const ends = new Map([...unpacked.facts.ends, ...lost.map(([log]) => [log, 0] as const)])
  return {
    ...unpacked,
    facts: {
      ...unpacked.facts,
      logs,
      ends,
      committedEnds: ends,
      metadataMayLead: false,
      logsMayLead: true,
      recordsMayBeLost: lost.length > 0,
    },
  }
}
