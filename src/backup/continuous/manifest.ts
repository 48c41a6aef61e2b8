// SPDX-License-Identifier: Apache-2.0
// The manifest of a recovery point: for each Raft group a base, and the entry up to which the objects of entries continue it.
//
// A manifest has only the rows that differ from a table, which many manifests share, so an idle cluster writes little however many
// groups it has. Both are checked JSON.
import { THIS_RELEASE } from '#base/compatibility/releases'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { decodeCheckedJson } from '#base/text/checked-json'
import type { PackStore, StoredObject } from '#contract/client/pack-store'
import type { GroupId, LogIndex } from '#raft'
import type { BackupHead } from '../backup-format.ts'
import type { EntryId } from '../group/group-records.ts'
import { partName, readObject } from '../stored-parts.ts'
import type { BackupObjects } from './object-names.ts'

/** A committed entry of a group. The other members are 0 for the metadata. */
export interface GroupPosition extends EntryId {
  /** The position after the log's last record by then. */
  readonly end: number
  /** The metadata of the point has the retained messages before this position. */
  readonly retainedUpTo: number
}

/** A copy of one group, as in a collected backup. */
export interface Base {
  readonly id: string
  readonly parts: number
  readonly bytes: number
  /** Its last applied entry. */
  readonly index: LogIndex
  /** Its state refers to entries, which it includes. */
  readonly hasEntries?: true | undefined
  /** See `ReplicaLayout.contentMark`. */
  readonly mark?: string | undefined
}

/** Where the entries after a base begin. */
export interface EntriesStart {
  /** No earlier object is needed. */
  readonly object: number
  /** The bytes of all earlier objects. */
  readonly streamBytes: number
}

export interface GroupRow extends GroupPosition {
  readonly group: GroupId
  /** Absent for a log whose entries are stored from its first. */
  readonly base?: Base | undefined
  /** Absent while there are no entries after the base. */
  readonly start?: EntriesStart | undefined
  /** The last object with entries of the group, and the last of them. Stale if the row is beyond that, because 0.4.0 does not update it. */
  readonly lastStored?: readonly [object: number, index: LogIndex] | undefined
  readonly entryBytes: number
  /** Since when the group has differed from its base, which may therefore hold deleted data. */
  readonly changedMs?: number | undefined
}

/** Consecutive objects of entries with one stamp. */
export type EntryRun = readonly [stamp: string, first: number, last: number]

export interface Manifest {
  /** `createdAt` is the time at which the point began. */
  readonly head: BackupHead
  /** The manifest that the cluster had accepted last. */
  readonly previous?: StoredObject | undefined
  /** The clusters that this one was restored from. */
  readonly origins: readonly string[]
  readonly table: StoredObject
  readonly changed: readonly GroupRow[]
  readonly removed: readonly GroupId[]
  /** The size of the differences in all manifests of this table so far. */
  readonly differenceBytes: number
  readonly runs: readonly EntryRun[]
  readonly streamBytes: number
  /** This manifest and its successors need no earlier entries, no earlier base beyond those in its rows, and no earlier intake epoch. */
  readonly needsFrom: { readonly entries: number; readonly bases: number; readonly intake: number }
  /** The groups that wait for their first base. */
  readonly uncopied: readonly GroupId[]
  /** The logs whose row is older than the point, or absent, with their descriptions. */
  readonly lacking: readonly (readonly [GroupId, string])[]
}

export type GroupRows = ReadonlyMap<GroupId, GroupRow>

export interface LoadedManifest {
  readonly manifest: Manifest
  readonly table: GroupRows
  readonly rows: GroupRows
}

const byGroup = (rows: readonly GroupRow[]): Map<GroupId, GroupRow> => new Map(rows.map((row) => [row.group, row]))

export function differenceOf(table: GroupRows, rows: GroupRows): Pick<Manifest, 'changed' | 'removed'> {
  return {
    changed: [...rows.values()].filter((row) => row !== table.get(row.group)),
    removed: [...table.keys()].filter((group) => !rows.has(group)),
  }
}

/** Rejects with dataDamaged, which names a missing or corrupt object, with dataVersion, or with the store's error. */
export async function readManifest(store: PackStore, object: StoredObject): Promise<Manifest> {
  const manifest = await readChecked<Manifest>(store, object)
  if (manifest.head.clusterVersion <= THIS_RELEASE.version) return manifest
  throw new PlatformError(ERROR_CODES.dataVersion, `${object.name} was written by a newer version of RobustMQ`)
}

/** Also reads the table. Rejects like `readManifest`. */
export async function loadManifest(store: PackStore, object: StoredObject): Promise<LoadedManifest> {
  const manifest = await readManifest(store, object)
  return withTable(manifest, await readTable(store, manifest.table))
}

export const readTable = async (store: PackStore, object: StoredObject): Promise<GroupRows> =>
  byGroup(await readChecked<readonly GroupRow[]>(store, object))

export function withTable(manifest: Manifest, table: GroupRows): LoadedManifest {
  const rows = byGroup([...table.values(), ...manifest.changed])
  for (const group of manifest.removed) rows.delete(group)
  return { manifest, table, rows }
}

async function readChecked<Value extends object>(store: PackStore, object: StoredObject): Promise<Value> {
  const value = decodeCheckedJson<Value>(await readObject(store, object))
  if (value === undefined) throw new PlatformError(ERROR_CODES.dataDamaged, `${object.name} is corrupt`)
  return value
}

export const partsOfBase = (objects: BackupObjects, { id, parts }: Base): readonly string[] =>
  Array.from({ length: parts }, (_, part) => partName(objects.baseFolder(id), part, part === parts - 1))

/** The number of the first object that holds entries of the rows. Infinity if there is none. */
export function firstEntriesOf(rows: Iterable<GroupRow>): number {
  let from = Number.POSITIVE_INFINITY
  for (const { start } of rows) from = Math.min(from, start?.object ?? from)
  return from
}

/** The objects that hold the entries of the rows, in order. */
export function entryObjectsOf(
  objects: BackupObjects,
  { runs }: Manifest,
  rows: Iterable<GroupRow>,
): readonly { readonly number: number; readonly name: string }[] {
  const from = firstEntriesOf(rows)
  const found: { number: number; name: string }[] = []
  for (const [stamp, first, last] of runs)
    for (let number = Math.max(first, from); number <= last; number++) found.push({ number, name: objects.entries(number, stamp) })
  return found
}
