// SPDX-License-Identifier: Apache-2.0
// `robustmq restore`: gives an empty data directory what a backup holds. Resolves with what is to be said.

import { type BackupHead, contentsOf, restoreBackup } from '#backup'
import type { LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { disagreement, sharedNumbersOf, withSharedNumbers } from '#base/config/shared-numbers'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import { recordText } from '#cli'
import { isHoldingKey } from '#engine'
import { isOfOneCluster } from '#meta'
import { CryptoRandom, NodeClock, NodeDisk, readChunks, sizeOfFile } from '#runtime'
import { markRestored } from '../cluster/data-directory.ts'
import { openIdentity } from '../cluster/identity.ts'
import { openStore } from '../ports.ts'

export async function checkBackup(file: string): Promise<string> {
  return shown(await contentsOf(readChunks(file)))
}

/** Rejects with configInvalid for a configuration with which the data could not be used, with diskFull, and as `restoreBackup` does. */
export async function restoreNode(file: string, loaded: LoadedConfig, crash: (reason: Error) => void): Promise<string> {
  const { config } = loaded
  const { dataPath, nodeId } = config
  requireFirst(config)
  const clock = new NodeClock()
  const disk = await NodeDisk.open(dataPath)
  const [{ freeBytes }, bytes] = [await disk.space(), await sizeOfFile(file)]
  if (freeBytes < bytes)
    throw new PlatformError(ERROR_CODES.diskFull, `the backup takes ${bytes} bytes, and ${dataPath} has ${freeBytes} free`)
  const target = {
    nodeId,
    accept: async (head: BackupHead) => {
      const fitting = withNumbersOf(head, loaded)
      await openIdentity(disk, new CryptoRandom(), fitting, { dataPath, dataDirectories: [] })
      await markRestored(disk, new CryptoRandom())
    },
    // It would meet the nodes of the old cluster, which know another node by its name, and connectors would take new messages for old ones. Nobody else has more of a log than it has.
    keeps: ({ key }: KvPair) => !isOfOneCluster(key) && !isHoldingKey(key),
    openKv: () => openStore({ clock, disk, crash }, dataPath),
  }
  const contents = await restoreBackup({ disk, clock }, target, readChunks(file))
  return `restored into ${dataPath}; start the node with the same configuration\n${shown(contents)}`
}

const shown = (contents: unknown): string => recordText(contents, new NodeClock().realtime())

/** The other nodes of a cluster begin empty and join: with the first one they would have a history of their own. */
export function requireFirst({ metaAddrs, nodeId, join }: Config): void {
  const others = metaAddrs.map(({ node }) => node).filter((node) => node !== nodeId)
  if (!join && others.length === 0) return
  const text = `a cluster is restored to one node, which others join later: ${join ? 'set join = false' : `leave node ${others.join(', ')} out of meta_addrs`}`
  throw new PlatformError(ERROR_CODES.configInvalid, text)
}

export function withNumbersOf({ numbers }: BackupHead, loaded: LoadedConfig): Config {
  const given = new Map(Object.entries(numbers))
  const { config } = withSharedNumbers(loaded, given, 'the backup')
  const different = disagreement(sharedNumbersOf(config), given)
  if (different === undefined) return config
  const { path, own, others } = different
  throw new PlatformError(
    ERROR_CODES.configInvalid,
    `${path} = ${own}, but the backup has ${path} = ${others}: leave it out, or set the same`,
  )
}
