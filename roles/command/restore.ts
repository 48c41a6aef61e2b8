// SPDX-License-Identifier: Apache-2.0
// `robustmq restore`: restores a backup into an empty data directory, or only verifies it.

import { type BackupHead, contentsOf, restoreBackup } from '#backup'
import { findCountMismatch, groupCountsOf, withGroupCounts } from '#base/config/group-counts'
import type { LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Kv, KvPair } from '#base/port/kv'
import { recordText } from '#cli'
import { isNodeRow, restorePolicyOf } from '#engine'
import { isClusterSpecificKey } from '#meta'
import { NodeClock, NodeDisk, NodeFileReader, readChunks, sizeOfFile } from '#runtime'
import { withAssignedId } from '../cluster/assigned-id.ts'
import { openStore } from '../ports.ts'
import { droppedDirectoryOf } from './log-directory.ts'
import { finishImage, reconcile } from './recover/reconcile.ts'
import { type SurvivorReport, survivorText } from './recover/report.ts'
import type { Survivor } from './recover/surviving-replicas.ts'
import { RestoredEpochs } from './restored-epochs.ts'
import { createGroupLogs, finishCollected } from './restored-groups.ts'
import { RestoredIds } from './restored-ids.ts'
import { releaseDelayedPacketIds, retirePacketIds } from './restored-packet-ids.ts'
import { identify, isMetaKey, keepPart, outcomeOf, partOf, type RestoredPart, soleMemberOf, sourceOf } from './restored-part.ts'

export async function checkBackup(file: string): Promise<string> {
  return formatContents(await contentsOf(readChunks(file)))
}

/**
 * Returns the report to print. Rejects with configInvalid if the configuration does not match the backup, with diskFull, or with an
 * error of `restoreBackup`.
 */
export async function restoreNode(file: string, given: LoadedConfig, crash: (reason: Error) => void): Promise<string> {
  const loaded = await withAssignedId(new NodeFileReader(), given)
  const { dataPath } = loaded.config
  const part = partOf(loaded.config)
  const disk = await NodeDisk.open(dataPath)
  const [{ freeBytes }, bytes] = [await disk.space(), await sizeOfFile(file)]
  if (part !== 'metadata' && freeBytes < bytes)
    throw new PlatformError(ERROR_CODES.diskFull, `the backup takes ${bytes} bytes, and ${dataPath} has ${freeBytes} free`)
  return `${outcomeOf(part, dataPath)}\n${await restoreInto(disk, readChunks(file), loaded, crash, undefined, part)}`
}

/** Resolves with a description of what was restored. Rejects as `restoreBackup` does. */
export async function restoreInto(
  disk: NodeDisk,
  chunks: AsyncIterable<Buffer>,
  loaded: LoadedConfig,
  crash: (reason: Error) => void,
  otherSurvivors?: AsyncIterable<Survivor>,
  part: RestoredPart = 'all',
): Promise<string> {
  const clock = new NodeClock()
  const dataPath = disk.fullPath('')
  const openKv = (): Promise<Kv> => openStore({ clock, disk, crash }, dataPath)
  let head: BackupHead | undefined
  let report: SurvivorReport | undefined
  let config = soleMemberOf(part, loaded.config)
  const ids = new RestoredIds()
  const epochs = new RestoredEpochs()
  const groups = createGroupLogs({ disk, clock }, config)
  // A backup taken without a quorum is reconciled against its logs.
  const skipsMessages = (): boolean => part === 'metadata' && head?.isAsItIs !== true
  const target = {
    groups,
    droppedDirectoryOf,
    skipsMessages,
    nodeId: config.nodeId,
    accept: async (given: BackupHead) => {
      head = given
      const own = withBackupCounts(head, loaded)
      config = soleMemberOf(part, own)
      await identify(disk, part, own, head.hasFormat10)
    },
    // The addresses, ids and replica sets of the old cluster must not reach the new one. `reconcile` reads them first, and removes them itself.
    keeps: (pair: KvPair) => {
      ids.take(pair)
      epochs.take(pair)
      if ((head?.isCollected && isNodeRow(pair.key)) || (skipsMessages() && !isMetaKey(pair.key))) return false
      return head?.isAsItIs || (!isClusterSpecificKey(pair.key) && restorePolicyOf(pair.key) !== 'never')
    },
    openKv,
    finish: async (contents: unknown) => {
      const ports = { disk, clock, kv: await openKv() }
      try {
        if (head?.isCollected) await finishCollected(ports.kv, config, head, groups)
        else if (head?.isAsItIs) report = await reconcile({ ...ports, node: head.nodeId }, config, otherSurvivors)
        else await finishImage(ports, config, head?.clusterId === undefined ? undefined : ids.appliedEnds)
        if (head?.isCollected || head?.isAsItIs) await ports.kv.write(ids.rebuildPairs(), { sync: false })
        await releaseDelayedPacketIds(ports, config)
        if (part !== 'metadata') await retirePacketIds(ports)
        const ends = new Map(report?.logs.map(({ log, appliedEnd }) => [log, appliedEnd] as const) ?? ids.appliedEnds)
        await ports.kv.write([...ids.pairs(ends), ...(part === 'all' ? epochs.pairs(ends, clock.realtime()) : [])], { sync: true })
        const source = sourceOf(`the backup of ${head?.createdAt}`, [head, contents])
        if (part !== 'all') await keepPart(ports, part, config, { source, entries: epochs.entries(ends, clock.realtime()) })
      } finally {
        await ports.kv.close()
      }
    },
  }
  const contents = await restoreBackup({ disk, clock }, target, chunks)
  return report === undefined ? formatContents(contents) : survivorText(report, clock.realtime())
}

const formatContents = (contents: unknown): string => recordText(contents, new NodeClock().realtime())

export function withBackupCounts({ numbers }: BackupHead, loaded: LoadedConfig): Config {
  const given = new Map(Object.entries(numbers))
  const { config } = withGroupCounts(loaded, given, 'the backup')
  const different = findCountMismatch(groupCountsOf({ ...config, roles: ['engine'] }), given)
  if (different === undefined) return config
  const { path, own, others } = different
  throw new PlatformError(
    ERROR_CODES.configInvalid,
    `${path} = ${own}, but the backup has ${path} = ${others}: leave it out, or set the same`,
  )
}
