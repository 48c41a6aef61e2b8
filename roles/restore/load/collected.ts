// SPDX-License-Identifier: Apache-2.0
// Loads a backup whose Raft groups were copied one after another, the logs after the metadata (D-1051).
import type { OpenBackup } from '#backup'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import { isNodeRow } from '#engine'
import { META_COPY_ORDER, storedMetaGroups } from '../../wiring/backup-groups.ts'
import { GROUP } from '../../wiring/group-ids.ts'
import type { Loaded, RestoreTarget } from '../input.ts'
import { createGroupLogs, finishGroupLogs } from '../raft-logs.ts'
import { detachRoot } from '../stored-state.ts'
import { type BackupReport, isPortable, unpack } from './unpack.ts'

/** Rejects with dataDamaged if a group is missing. */
export async function loadCollected(target: RestoreTarget, backup: OpenBackup): Promise<Loaded<BackupReport>> {
  const { kv, config, part } = target
  const groups = createGroupLogs(target, config)
  const keeps = (pair: KvPair): boolean => isPortable(pair) && !isNodeRow(pair.key)
  const unpacked = await unpack(target, backup, { keeps, groups, skipsMessages: part === 'metadata' })
  const logs = await detachRoot(kv, config, groups.deleted)
  const meta = await Promise.all(META_COPY_ORDER.map((kind) => storedMetaGroups(kv, config, kind)))
  const expected = [...meta.flat(), ...[...logs.keys()].map((log) => GROUP.log + log)]
  const missing = expected.find((group) => !groups.has(group))
  if (missing !== undefined) throw new PlatformError(ERROR_CODES.dataDamaged, `the backup lacks raft group ${missing}`)
  await finishGroupLogs(groups, logs)
  return { ...unpacked, facts: { ...unpacked.facts, logs, metadataMayLead: false, logsMayLead: true, recordsMayBeLost: false } }
}
