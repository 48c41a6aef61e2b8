// SPDX-License-Identifier: Apache-2.0
// Loads the image of a node that had all data and a quorum.
import { bootstrapGroups, type OpenBackup } from '#backup'
import type { Loaded, RestoreTarget } from '../input.ts'
import { replayMeta } from '../replay-meta.ts'
import { detachRoot } from '../stored-state.ts'
import { type BackupReport, isPortable, unpack } from './unpack.ts'

export async function loadImage(target: RestoreTarget, backup: OpenBackup): Promise<Loaded<BackupReport>> {
  const { kv, config, part } = target
  const unpacked = await unpack(target, backup, { keeps: isPortable, skipsMessages: part === 'metadata' })
  const { restarted } = await replayMeta(target, config, () => true)
  const logs = await detachRoot(kv, config)
  await bootstrapGroups(target, config.nodeId, restarted)
  // In a cluster, the metadata can overtake the logs between catching up and being copied.
  const metadataMayLead = backup.head.clusterId !== undefined
  return { ...unpacked, facts: { ...unpacked.facts, logs, metadataMayLead, logsMayLead: false, recordsMayBeLost: false } }
}
