// SPDX-License-Identifier: Apache-2.0
// Loads the image of a node that had all data and a quorum.
import { bootstrapGroups, type OpenBackup } from '#backup'
import type { Loaded, RestoreTarget } from '../input.ts'
import { replayMeta } from '../replay-meta.ts'
import { detachRoot } from '../stored-state.ts'
import { readReplicas } from './surviving-replicas.ts'
import { type BackupReport, isPortable, unpack } from './unpack.ts'

export async function loadImage(target: RestoreTarget, backup: OpenBackup): Promise<Loaded<BackupReport>> {
  const { kv, config, part } = target
  const unpacked = await unpack(target, backup, { keeps: isPortable, skipsMessages: part === 'metadata' })
  const { restarted } = await replayMeta(target, config, () => true)
  const logs = await detachRoot(kv, config)
  await bootstrapGroups(target, config.nodeId, restarted)
  // Transforms and links may have forwarded the records of unapplied entries, which must therefore keep their ids (D-2732).
  const replicas = part === 'metadata' ? [] : await readReplicas({ ...target, node: config.nodeId }, logs)
  const ends = new Map(unpacked.facts.ends)
  for (const [id, end] of backup.head.appliedEnds ?? []) ends.set(id, Math.max(end, ends.get(id) ?? 0))
  for (const [id, { log }] of replicas) ends.set(id, log.end)
  // In a cluster, the metadata can overtake the logs between catching up and being copied.
  const metadataMayLead = backup.head.clusterId !== undefined
  return {
    ...unpacked,
    facts: { ...unpacked.facts, logs, ends, committedEnds: ends, metadataMayLead, logsMayLead: false, recordsMayBeLost: false },
  }
}
