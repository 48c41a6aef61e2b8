// SPDX-License-Identifier: Apache-2.0
// Reconciles a snapshot's series with the archives, adding newer packs and removing missing ones. Never writes to an archive.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId } from '#contract/client/engine-client'
import { listAllObjects } from '#contract/client/pack-listing'
import type { Archive, PackStore } from '#contract/client/pack-store'
import type { Pack } from '../../log/archived/pack.ts'
import { Selection, type SelectionRule } from '../../log/archived/selection.ts'
import { findRewrite } from '../erase/find-rewrite.ts'
import { readPackHead } from '../pack/pack-head.ts'
import { packPrefixesOf, parsePackName } from '../pack-name.ts'
import { emptySeries, type SnapshotLog, type SnapshotLogs } from './log-tables.ts'
import { followChain, type ListedPack, type PackChain, type PositionRange } from './pack-chain.ts'

type NamedStore = Pick<Archive, 'name' | 'store'>

export interface PackSearch {
  readonly archives: readonly NamedStore[]
  /** Object name prefix of the cluster being restored. */
  readonly owner: string
  /** Whether the new cluster has a stored log with this id. */
  hasLog(log: LogId): boolean
  /** A queue log is restored without packs, because a snapshot does not say which of their messages were settled (D-1120). */
  holdsQueues(log: LogId): boolean
}

/** What the new cluster cannot read. */
export type PackLoss =
  /** Packs that are now missing or corrupt. */
  | ({ readonly kind: 'gone'; readonly archive: string; readonly log: LogId } & PositionRange)
  | { readonly kind: 'damaged'; readonly archive: string; readonly reason: string }
  /** Packs of a log that the snapshot lacks. `filters` match the topics that they may contain. */
  | {
      readonly kind: 'unknown-log'
      readonly archive: string
      readonly log: LogId
      readonly packs: number
      readonly filters: readonly string[]
    }
  /** An unconfigured archive. Its packs stay listed, but any newer than the snapshot are not found. */
  | { readonly kind: 'no-archive'; readonly archive: string }

export interface PacksFound {
  /** Number of packs found that are newer than the snapshot. */
  readonly later: number
  readonly losses: readonly PackLoss[]
}

/** Updates `known` in place. Store errors propagate. */
export async function searchPacks(known: SnapshotLogs, { archives, owner, hasLog, holdsQueues }: PackSearch): Promise<PacksFound> {
  for (const { log, series } of known.logs.values()) if (holdsQueues(log)) series.clear()
  const losses: PackLoss[] = []
  const used = new Set([...known.logs.values()].flatMap(({ series }) => [...series.values()].map(({ definition }) => definition.archive)))
  for (const archive of used) if (!archives.some(({ name }) => name === archive)) losses.push({ kind: 'no-archive', archive })
  let later = 0
  for (const archive of archives) {
    const listed = await listPacks(archive.store, new Set([owner, ...known.owners]))
    const sizes = new Map(listed.map(({ name, bytes }) => [name, bytes]))
    for (const log of known.logs.values()) losses.push(...(await unlistMissing(log, archive, sizes)))
    const adopted = new Set([...known.logs.values()].flatMap(adoptedBy))
    for (const objects of bySeries(listed.filter((pack) => pack.owner === owner && !holdsQueues(pack.log)))) {
      const { log } = objects[0] as ListedPack
      const chain = hasLog(log) ? await extend(known.of(log), archive, objects) : undefined
      if (chain === undefined && !objects.some(({ name }) => adopted.has(name))) losses.push(await unknownLog(archive, objects))
      later += chain?.packs.length ?? 0
      for (const gap of chain?.gaps ?? []) losses.push({ kind: 'gone', archive: archive.name, log, ...gap })
      for (const reason of chain?.damage ?? []) losses.push({ kind: 'damaged', archive: archive.name, reason })
    }
  }
  return { later, losses }
}

/** Whether the snapshot's cluster was restored from cluster `owner`, and `owner` has archived nothing since. Store errors propagate. */
export async function continuesPacks(known: SnapshotLogs, archives: readonly NamedStore[], owner: string): Promise<boolean> {
  if (!known.owners.has(owner)) return false
  for (const { store } of archives)
    for (const objects of bySeries(await listPacks(store, new Set([owner])))) {
      const { log, series, to } = objects.reduce((last, pack) => (pack.to > last.to ? pack : last))
      const listed = known.logs.get(log)?.series.get(series)
      const hasExpired = listed === undefined ? series < (known.logs.get(log)?.nextSeries ?? 0) : to <= listed.progress.start
      if (!hasExpired && !listed?.packs.some((pack) => pack.to === to && parsePackName(pack.name)?.owner === owner)) return false
    }
  return true
}

/** The names of the packs that a log has taken over from a lost one. */
const adoptedBy = ({ log, series }: SnapshotLog): readonly string[] =>
  [...series.values()].flatMap(({ packs }) => packs.map(({ name }) => name).filter((name) => parsePackName(name)?.log !== log))

async function listPacks(store: PackStore, owners: ReadonlySet<string>): Promise<readonly ListedPack[]> {
  const listed: ListedPack[] = []
  for (const prefix of [...owners].flatMap(packPrefixesOf))
    for await (const object of listAllObjects(store, prefix)) {
      const name = parsePackName(object.name)
      if (name !== undefined) listed.push({ ...name, ...object })
    }
  return listed
}

function bySeries(listed: readonly ListedPack[]): Iterable<readonly ListedPack[]> {
  const groups = new Map<string, ListedPack[]>()
  for (const pack of listed) {
    const key = `${pack.log} ${pack.series}`
    const group = groups.get(key) ?? []
    groups.set(key, group)
    group.push(pack)
  }
  return groups.values()
}

/** Unlists missing packs, which would block readers forever. Adjacent missing packs are reported as one loss. */
async function unlistMissing(
  known: SnapshotLog,
  { name, store }: NamedStore,
  sizes: ReadonlyMap<string, number>,
): Promise<readonly PackLoss[]> {
  const gone: PositionRange[] = []
  for (const series of known.series.values()) {
    if (series.definition.archive !== name) continue
    const kept: Pack[] = []
    let isInGap = false
    for (const pack of series.packs) {
      const exists = sizes.has(pack.name) ? sizes.get(pack.name) === pack.bytes : await isReadable(store, pack)
      const found = exists ? pack : await findRewrite(store, pack)
      if (found !== undefined) kept.push(found)
      else gone.push({ from: (isInGap ? gone.pop()?.from : undefined) ?? pack.from, to: pack.to })
      if (kept.length === 0) series.progress = { ...series.progress, start: pack.to }
      isInGap = found === undefined
    }
    series.packs = kept
  }
  return gone.map((range) => ({ kind: 'gone', archive: name, log: known.log, ...range }))
}

/** Checks an unlisted pack directly, because listings may be stale. */
async function isReadable(store: PackStore, { name, bytes }: Pack): Promise<boolean> {
  try {
    await store.read(name, [{ offset: bytes - 1, length: 1 }])
    return true
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.notFound) || isPlatformError(error, ERROR_CODES.dataDamaged)) return false
    throw error
  }
}

/** Adds the packs written since the snapshot. A newer series is reconstructed from its pack heads. */
async function extend(known: SnapshotLog, { name: archive, store }: NamedStore, objects: readonly ListedPack[]): Promise<PackChain> {
  const { series: id } = objects[0] as ListedPack
  const old = known.series.get(id)
  // Leftover objects of a closed or removed series are expired or orphaned.
  const isClosed = old === undefined ? id < known.nextSeries : !old.progress.isOpen || old.definition.archive !== archive
  const chain = await followChain(isClosed ? [] : objects, old?.progress.end ?? 0, (object) => readPackHead(store, object))
  // Positions of corrupt packs must not be reused either.
  if (!isClosed) for (const { to } of objects) known.end = Math.max(known.end, to)
  const [first, last] = [chain.packs[0], chain.packs.at(-1)]
  if (first === undefined || last === undefined) return chain
  const series = old ?? emptySeries({ archive, rules: chain.head?.selection as readonly SelectionRule[], from: first.from })
  series.packs = series.packs.concat(chain.packs)
  series.progress = { ...series.progress, end: last.to, packedTo: last.to }
  known.series.set(id, series)
  return chain
}

async function unknownLog({ name, store }: NamedStore, objects: readonly ListedPack[]): Promise<PackLoss> {
  const { head } = await followChain(objects.slice(-1), 0, (object) => readPackHead(store, object))
  const filters = new Selection((head?.selection ?? []) as readonly SelectionRule[]).filters
  return { kind: 'unknown-log', archive: name, log: (objects[0] as ListedPack).log, packs: objects.length, filters }
}
