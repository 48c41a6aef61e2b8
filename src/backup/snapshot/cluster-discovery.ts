// SPDX-License-Identifier: Apache-2.0
// Discovers the clusters that have written to a set of archives, finds the newest valid snapshot of each, and selects the cluster to
// restore. Never writes.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import { listOwners } from '#contract/client/pack-listing'
import type { Archive } from '#contract/client/pack-store'
import { type BackupHead, decodeHead, decodePairs, readBackup } from '../backup-format.ts'
import { formatSnapshotName, listSnapshots, type StoredSnapshot, snapshotChunks } from './stored-snapshots.ts'

type NamedStore = Pick<Archive, 'name' | 'store'>

export interface LocatedSnapshot {
  readonly archive: NamedStore
  readonly stored: StoredSnapshot
}

/** Visits every key-value pair of one snapshot. */
export interface SnapshotVisitor {
  take(pair: KvPair): void
  /** Whether the snapshot lists the last packs that another cluster has made. */
  continues(owner: string): Promise<boolean>
}

/** A snapshot whose checksums have all been verified. */
export interface VerifiedSnapshot<Visitor> extends LocatedSnapshot {
  readonly head: BackupHead
  readonly contents: Readonly<Record<string, unknown>>
  readonly visitor: Visitor
}

export interface FoundCluster<Visitor> {
  readonly owner: string
  /** Complete snapshots from all archives, newest first. */
  readonly snapshots: readonly LocatedSnapshot[]
  /** Undefined if no snapshot is valid. */
  readonly newest: VerifiedSnapshot<Visitor> | undefined
  /** One error message for each newer snapshot that is corrupt. */
  readonly damage: readonly string[]
}

/** `wanted` limits the search to one owner. Rejects with notFound if no cluster matches, with dataVersion, or with a store's error. */
export async function findClusters<Visitor extends SnapshotVisitor>(
  archives: readonly NamedStore[],
  wanted: string | undefined,
  createVisitor: () => Visitor,
): Promise<readonly FoundCluster<Visitor>[]> {
  const all = new Set<string>()
  for (const { store } of archives) for (const owner of await listOwners(store)) all.add(owner)
  const names = archives.map(({ name }) => name).join(', ')
  if (all.size === 0) throw new PlatformError(ERROR_CODES.notFound, `no cluster has written to archive ${names}`)
  if (wanted !== undefined && !all.has(wanted))
    throw new PlatformError(ERROR_CODES.notFound, `archive ${names} has no cluster ${wanted}, but ${[...all].join(', ')}`)
  const clusters: FoundCluster<Visitor>[] = []
  for (const owner of wanted === undefined ? all : [wanted]) {
    const snapshots = await completeSnapshots(archives, owner)
    clusters.push({ owner, snapshots, ...(await newestValid(snapshots, createVisitor)) })
  }
  return clusters
}

/**
 * Selects the only cluster that no restored cluster has superseded. A cluster that kept running beside its restored copy is not
 * superseded. Rejects with configInvalid, listing the clusters, if the choice is ambiguous.
 */
export async function chooseCluster<Visitor extends SnapshotVisitor>(
  clusters: readonly FoundCluster<Visitor>[],
): Promise<FoundCluster<Visitor>> {
  const candidates: FoundCluster<Visitor>[] = []
  for (const cluster of clusters) if (!(await isSuperseded(cluster, clusters))) candidates.push(cluster)
  const [only, ...others] = candidates
  if (only !== undefined && others.length === 0) return only
  const lines = clusters.map((cluster) => `\n  ${describeCluster(cluster)}`).join('')
  throw new PlatformError(ERROR_CODES.configInvalid, `several clusters have written here; name one with --cluster:${lines}`)
}

export function describeCluster({ owner, snapshots, newest }: FoundCluster<unknown>): string {
  if (newest === undefined) return `${owner}: no snapshot that can be used`
  const { head, contents } = newest
  return `${owner}: snapshots ${snapshots.length}, newest ${head.createdAt}, sessions ${contents['sessions']}`
}

/** Yields a snapshot's pairs. May throw dataDamaged partway through. */
export async function* snapshotPairs({ archive, stored }: LocatedSnapshot): AsyncGenerator<readonly KvPair[], void> {
  for await (const { kind, bytes } of readBackup(snapshotChunks(archive.store, stored))) if (kind === 'pairs') yield decodePairs(bytes)
}

async function isSuperseded(earlier: FoundCluster<unknown>, clusters: readonly FoundCluster<SnapshotVisitor>[]): Promise<boolean> {
  for (const { owner, snapshots, newest } of clusters) {
    const isLater = Math.max(0, ...earlier.snapshots.map(({ stored }) => stored.currentAtMs)) < (snapshots.at(-1)?.stored.createdAtMs ?? 0)
    if (owner !== earlier.owner && isLater && (await newest?.visitor.continues(earlier.owner)) === true) return true
  }
  return false
}

/** Orders snapshots by sequence number within an archive, and by time across archives. */
async function completeSnapshots(archives: readonly NamedStore[], owner: string): Promise<readonly LocatedSnapshot[]> {
  const lists: LocatedSnapshot[][] = []
  for (const archive of archives) {
    const all = await listSnapshots(archive.store, owner)
    lists.push(all.filter(({ isComplete }) => isComplete).map((stored) => ({ archive, stored })))
  }
  const timeOf = (list: readonly LocatedSnapshot[]): number => list[0]?.stored.createdAtMs ?? -1
  const merged: LocatedSnapshot[] = []
  for (;;) {
    const next = lists.sort((a, b) => timeOf(b) - timeOf(a))[0]?.shift()
    if (next === undefined) return merged
    merged.push(next)
  }
}

async function newestValid<Visitor extends SnapshotVisitor>(
  snapshots: readonly LocatedSnapshot[],
  createVisitor: () => Visitor,
): Promise<Pick<FoundCluster<Visitor>, 'newest' | 'damage'>> {
  const corruption: string[] = []
  for (const located of snapshots) {
    try {
      return { newest: await verify(located, createVisitor()), damage: corruption }
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
      corruption.push(`${formatSnapshotName(located.stored)} in archive ${located.archive.name} cannot be used: ${error.message}`)
    }
  }
  return { newest: undefined, damage: corruption }
}

async function verify<Visitor extends SnapshotVisitor>(located: LocatedSnapshot, visitor: Visitor): Promise<VerifiedSnapshot<Visitor>> {
  let head: BackupHead | undefined
  let contents: VerifiedSnapshot<Visitor>['contents'] | undefined
  for await (const { kind, bytes } of readBackup(snapshotChunks(located.archive.store, located.stored))) {
    if (kind === 'head') head = decodeHead(bytes)
    else if (kind === 'contents') contents = JSON.parse(bytes.toString())
    else if (kind === 'pairs') for (const pair of decodePairs(bytes)) visitor.take(pair)
  }
  if (head === undefined || contents === undefined) throw new PlatformError(ERROR_CODES.dataDamaged, 'it is not complete')
  return { ...located, head, contents, visitor }
}
