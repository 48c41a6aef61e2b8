// SPDX-License-Identifier: Apache-2.0
// Operations on a whole data directory: detecting data, recording that the cluster refused it, and moving it aside for a rejoin.
import type { NodeAddress } from '#base/config/key'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { FileReader } from '#base/port/file-reader'
import type { Random } from '#base/port/random'
import { replaceFile } from '#base/replace-file'
import { decodeCheckedJson, encodeCheckedJson } from '#base/text/checked-json'
import { type Lineage, PEER_FILE, PeerFile } from '#server'
import { IDENTITY_FILE } from './identity.ts'

export const REFUSAL_FILE = 'refused'
const WAL = 'wal'
/** The entries that make up a replica. Secrets, exports and the operator's own files are never moved. */
export const REPLICA_ENTRIES = [WAL, 'kv', 'segments', 'logs', 'snapshot', 'archive-cache', 'lost-log', 'roles', IDENTITY_FILE, PEER_FILE]

/** Keeps a refused node from starting while the members that hold the evidence are down. */
export interface Refusal {
  readonly node: number
  /** Cause and remedy. */
  readonly text: string
  /** Members to ask whether the node has been readmitted; its configuration may name none. */
  readonly witnesses: readonly NodeAddress[]
}

export const hasRaftLog = async (disk: Disk): Promise<boolean> => (await disk.list(WAL)).length > 0

/** Data written outside a cluster gets a new cluster id. */
const newCluster = (random: Random, origin: 'standalone' | 'restored'): Lineage => ({
  clusterId: random.bytes(16).toString('hex'),
  generation: 0,
  origin,
})

/** A restored node refuses the members of the old cluster, and is never stopped by them. */
export async function markRestored(disk: Disk, random: Random): Promise<void> {
  await PeerFile.create(disk, newCluster(random, 'restored'))
  if (await disk.exists(REFUSAL_FILE)) await clearRefusal(disk)
}

/** The lineage of a directory that has no peer file yet. */
export const firstLineage = async (disk: Disk, random: Random): Promise<Lineage> =>
  (await hasRaftLog(disk)) ? newCluster(random, 'standalone') : { clusterId: '', generation: 0, origin: 'empty' }

export const recordRefusal = (disk: Disk, refusal: Refusal): Promise<void> => replaceFile(disk, REFUSAL_FILE, encodeCheckedJson(refusal))

/** Undefined also for a refusal of another id: the operator has corrected node_id since. */
export async function readRefusal(disk: Disk, files: FileReader, node: number): Promise<Refusal | undefined> {
  if (!(await disk.exists(REFUSAL_FILE))) return undefined
  const refusal = decodeCheckedJson<Refusal>(await files.read(disk.fullPath(REFUSAL_FILE)))
  if (refusal === undefined) return { node, text: 'the cluster has refused this disk', witnesses: [] }
  return refusal.node === node ? refusal : undefined
}

export async function clearRefusal(disk: Disk): Promise<void> {
  await disk.remove(REFUSAL_FILE)
  await disk.syncDirectory('')
}

export const refusalError = (disk: Disk, { text }: Refusal): PlatformError =>
  new PlatformError(
    ERROR_CODES.dataDamaged,
    `${text}. If you put the right data back or correct the configuration instead, delete ${disk.fullPath(REFUSAL_FILE)}`,
  )

/** Moves the replica into a subdirectory. Resolves with whether there was anything to move. */
export async function setAside(disk: Disk, directory: string): Promise<boolean> {
  const names = (await disk.list('')).filter((name) => REPLICA_ENTRIES.includes(name))
  if (names.length === 0) return false
  await disk.makeDirectory(directory)
  for (const name of names) await disk.rename(name, `${directory}/${name}`)
  await disk.syncDirectory(directory)
  await disk.syncDirectory('')
  return true
}
