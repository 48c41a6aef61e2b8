// SPDX-License-Identifier: Apache-2.0
// `robustmq restore`: restores a backup into an empty data directory, or only verifies it.

import { type BackupHead, bootstrapGroups, contentsOf, restoreBackup } from '#backup'
import { findCountMismatch, groupCountsOf, withGroupCounts } from '#base/config/group-counts'
import type { LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Kv, KvPair } from '#base/port/kv'
import { recordText } from '#cli'
import { isNodeRow, restorePolicyOf } from '#engine'
import { isClusterSpecificKey } from '#meta'
import { CryptoRandom, NodeClock, NodeDisk, readChunks, sizeOfFile } from '#runtime'
import { markRestored } from '../cluster/data-directory.ts'
import { openIdentity } from '../cluster/identity.ts'
import { openStore } from '../ports.ts'
import { droppedDirectoryOf } from './log-directory.ts'
import { reconcile, replayMeta } from './recover/reconcile.ts'
import { type SurvivorReport, survivorText } from './recover/report.ts'
import type { Survivor } from './recover/surviving-replicas.ts'
import { RestoredEpochs } from './restored-epochs.ts'
import { createGroupLogs, finishCollected } from './restored-groups.ts'
import { RestoredIds } from './restored-ids.ts'

export async function checkBackup(file: string): Promise<string> {
  return formatContents(await contentsOf(readChunks(file)))
}

/**
 * Returns the report to print. Rejects with configInvalid if the configuration does not match the backup, with diskFull, or with an
 * error of `restoreBackup`.
 */
export async function restoreNode(file: string, loaded: LoadedConfig, crash: (reason: Error) => void): Promise<string> {
  const { config } = loaded
  const { dataPath } = config
  requireSoleFounder(config)
  const disk = await NodeDisk.open(dataPath)
  const [{ freeBytes }, bytes] = [await disk.space(), await sizeOfFile(file)]
  if (freeBytes < bytes)
    throw new PlatformError(ERROR_CODES.diskFull, `the backup takes ${bytes} bytes, and ${dataPath} has ${freeBytes} free`)
  return `restored into ${dataPath}; start the node with the same configuration\n${await restoreInto(disk, readChunks(file), loaded, crash)}`
}

/** Resolves with a description of what was restored. Rejects as `restoreBackup` does. */
export async function restoreInto(
  disk: NodeDisk,
  chunks: AsyncIterable<Buffer>,
  loaded: LoadedConfig,
  crash: (reason: Error) => void,
  otherSurvivors?: AsyncIterable<Survivor>,
): Promise<string> {
  const clock = new NodeClock()
  const dataPath = disk.fullPath('')
  const openKv = (): Promise<Kv> => openStore({ clock, disk, crash }, dataPath)
  let head: BackupHead | undefined
  let report: SurvivorReport | undefined
  let { config } = loaded
  const ids = new RestoredIds()
  const epochs = new RestoredEpochs()
  const groups = createGroupLogs({ disk, clock }, config)
  const target = {
    groups,
    droppedDirectoryOf,
    nodeId: loaded.config.nodeId,
    accept: async (given: BackupHead) => {
      head = given
      config = withBackupCounts(head, loaded)
      await openIdentity(disk, new CryptoRandom(), config, { dataPath, dataDirectories: [] })
      await markRestored(disk, new CryptoRandom())
    },
    // The addresses, ids and replica sets of the old cluster must not reach the new one. `reconcile` reads them first, and removes them itself.
    keeps: (pair: KvPair) => {
      ids.take(pair)
      epochs.take(pair)
      if (head?.isCollected && isNodeRow(pair.key)) return false
      return head?.isAsItIs || (!isClusterSpecificKey(pair.key) && restorePolicyOf(pair.key) !== 'never')
    },
    openKv,
    finish: async () => {
      const ports = { disk, clock, kv: await openKv() }
      try {
        if (head?.isCollected) await finishCollected(ports.kv, config, head, groups)
        else if (head?.isAsItIs) report = await reconcile({ ...ports, node: head.nodeId }, config, otherSurvivors)
        else await bootstrapGroups(ports, config.nodeId, (await replayMeta(ports, config, () => true)).restarted)
        const ends = new Map(report?.logs.map(({ log, appliedEnd }) => [log, appliedEnd] as const) ?? ids.appliedEnds)
        await ports.kv.write([...ids.pairs(ends), ...epochs.pairs(ends, clock.realtime())], { sync: true })
      } finally {
        await ports.kv.close()
      }
    },
  }
  const contents = await restoreBackup({ disk, clock }, target, chunks)
  return report === undefined ? formatContents(contents) : survivorText(report, clock.realtime())
}

const formatContents = (contents: unknown): string => recordText(contents, new NodeClock().realtime())

/** A restore must target a sole founder. Other founders would start empty, with a Raft history that conflicts with the restored one. */
export function requireSoleFounder({ metaAddrs, nodeId, join }: Config): void {
  const others = metaAddrs.map(({ node }) => node).filter((node) => node !== nodeId)
  if (!join && others.length === 0) return
  const text = `a cluster is restored to one node, which others join later: ${join ? 'set join = false' : `leave node ${others.join(', ')} out of meta_addrs`}`
  throw new PlatformError(ERROR_CODES.configInvalid, text)
}

export function withBackupCounts({ numbers }: BackupHead, loaded: LoadedConfig): Config {
  const given = new Map(Object.entries(numbers))
  const { config } = withGroupCounts(loaded, given, 'the backup')
  const different = findCountMismatch(groupCountsOf(config), given)
  if (different === undefined) return config
  const { path, own, others } = different
  throw new PlatformError(
    ERROR_CODES.configInvalid,
    `${path} = ${own}, but the backup has ${path} = ${others}: leave it out, or set the same`,
  )
}
