// SPDX-License-Identifier: Apache-2.0
// Discovers the clusters that have written to a set of archives, finds the newest valid snapshot of each, and selects the cluster to
// restore. Never writes.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import type { Archive } from '#contract/client/pack-store'
import { type BackupHead, decodePairs, readBackup } from '../backup-format.ts'
import { formatSnapshotName, listOwners, listSnapshots, type StoredSnapshot, snapshotChunks } from './stored-snapshots.ts'

type Place = Pick<Archive, 'name' | 'store'>

export interface PlacedSnapshot {
  readonly archive: Place
  readonly stored: StoredSnapshot
}

/** Visits every key-value pair of one snapshot. */
export interface SnapshotSurvey {
  take(pair: KvPair): void
  /** Whether the snapshot lists the last packs that another cluster has made. */
  continues(owner: string): Promise<boolean>
}

/** A snapshot whose checksums have all been verified. */
export interface SoundSnapshot<Survey> extends PlacedSnapshot {
  readonly head: BackupHead
  readonly contents: Readonly<Record<string, unknown>>
  readonly survey: Survey
}

export interface FoundCluster<Survey> {
  readonly owner: string
  /** Complete snapshots from all archives, newest first. */
  readonly snapshots: readonly PlacedSnapshot[]
  /** Undefined if no snapshot is valid. */
  readonly newest: SoundSnapshot<Survey> | undefined
  /** One error message for each newer snapshot that is corrupt. */
  readonly damage: readonly string[]
}

/** `wanted` limits the search to one owner. Rejects with notFound if no cluster matches, or with a store's error. */
export async function findClusters<Survey extends SnapshotSurvey>(
  archives: readonly Place[],
  wanted: string | undefined,
  openSurvey: () => Survey,
): Promise<readonly FoundCluster<Survey>[]> {
  const all = new Set<string>()
  for (const { store } of archives) for (const owner of await listOwners(store)) all.add(owner)
  const names = archives.map(({ name }) => name).join(', ')
  if (all.size === 0) throw new PlatformError(ERROR_CODES.notFound, `no cluster has written to archive ${names}`)
  if (wanted !== undefined && !all.has(wanted))
    throw new PlatformError(ERROR_CODES.notFound, `archive ${names} has no cluster ${wanted}, but ${[...all].join(', ')}`)
  const clusters: FoundCluster<Survey>[] = []
  for (const owner of wanted === undefined ? all : [wanted]) {
    const snapshots = await completeSnapshots(archives, owner)
    clusters.push({ owner, snapshots, ...(await newestSound(snapshots, openSurvey)) })
  }
  return clusters
}

/**
 * Selects the only cluster that no restored cluster has superseded. A cluster that kept running beside its restored copy is not
 * superseded. Rejects with configInvalid, listing the clusters, if the choice is ambiguous.
 */
export async function chooseCluster<Survey extends SnapshotSurvey>(
  clusters: readonly FoundCluster<Survey>[],
): Promise<FoundCluster<Survey>> {
  const left: FoundCluster<Survey>[] = []
  for (const cluster of clusters) if (!(await isSucceeded(cluster, clusters))) left.push(cluster)
  const [only, ...others] = left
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
export async function* snapshotPairs({ archive, stored }: PlacedSnapshot): AsyncGenerator<readonly KvPair[], void> {
  for await (const { kind, bytes } of readBackup(snapshotChunks(archive.store, stored))) if (kind === 'pairs') yield decodePairs(bytes)
}

async function isSucceeded(earlier: FoundCluster<unknown>, clusters: readonly FoundCluster<SnapshotSurvey>[]): Promise<boolean> {
  for (const { owner, snapshots, newest } of clusters) {
    const isLater = (earlier.snapshots[0]?.stored.createdAtMs ?? 0) < (snapshots.at(-1)?.stored.createdAtMs ?? 0)
    if (owner !== earlier.owner && isLater && (await newest?.survey.continues(earlier.owner)) === true) return true
  }
  return false
}

/** Orders snapshots by sequence number within an archive, and by time across archives. */
async function completeSnapshots(archives: readonly Place[], owner: string): Promise<readonly PlacedSnapshot[]> {
  const lists: PlacedSnapshot[][] = []
  for (const archive of archives) {
    const all = await listSnapshots(archive.store, owner)
    lists.push(all.filter(({ isComplete }) => isComplete).map((stored) => ({ archive, stored })))
  }
  const timeOf = (list: readonly PlacedSnapshot[]): number => list[0]?.stored.createdAtMs ?? -1
  const merged: PlacedSnapshot[] = []
  for (;;) {
    const next = lists.sort((a, b) => timeOf(b) - timeOf(a))[0]?.shift()
    if (next === undefined) return merged
    merged.push(next)
  }
}

async function newestSound<Survey extends SnapshotSurvey>(
  snapshots: readonly PlacedSnapshot[],
  openSurvey: () => Survey,
): Promise<Pick<FoundCluster<Survey>, 'newest' | 'damage'>> {
  const damage: string[] = []
  for (const placed of snapshots) {
    try {
      return { newest: await verify(placed, openSurvey()), damage }
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
      damage.push(`${formatSnapshotName(placed.stored)} in archive ${placed.archive.name} cannot be used: ${error.message}`)
    }
  }
  return { newest: undefined, damage }
}

async function verify<Survey extends SnapshotSurvey>(placed: PlacedSnapshot, survey: Survey): Promise<SoundSnapshot<Survey>> {
  let head: BackupHead | undefined
  let contents: SoundSnapshot<Survey>['contents'] | undefined
  for await (const { kind, bytes } of readBackup(snapshotChunks(placed.archive.store, placed.stored))) {
    if (kind === 'head') head = JSON.parse(bytes.toString())
    else if (kind === 'contents') contents = JSON.parse(bytes.toString())
    else if (kind === 'pairs') for (const pair of decodePairs(bytes)) survey.take(pair)
  }
  if (head === undefined || contents === undefined) throw new PlatformError(ERROR_CODES.dataDamaged, 'it is not complete')
  return { ...placed, head, contents, survey }
}
