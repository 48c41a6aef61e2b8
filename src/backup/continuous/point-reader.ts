// SPDX-License-Identifier: Apache-2.0
// Reads a recovery point as the records of a collected backup: for each group its base, and then its entries. Never writes to the store.
//
// The objects of entries mix all groups, so they are first sorted into a log store on the local disk.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import type { StoredObject } from '#contract/client/pack-store'
import { type Entry, entryPages, FileLogStore, type GroupId, soleMemberLog } from '#raft'
import { type BackupHead, type BackupRecord, decodePairs, readBackup } from '../backup-format.ts'
import { decodeEntries, entriesRecord, groupEndRecord } from '../group/group-records.ts'
import { removeDirectory, SORTED_ENTRIES } from '../log-files.ts'
import { bytesOfParts, readObjects } from '../stored-parts.ts'
import { entryObjectsOf, type GroupRow, type LoadedManifest, loadManifest, partsOfBase } from './manifest.ts'
import type { BackupObjects, StoredManifest } from './object-names.ts'

/** Called with the bytes read so far, and those of all objects. */
export type ReadProgress = (bytes: number, totalBytes: number) => void

/** Gets the entries after the bases first, and then each base. */
export interface PointVisitor {
  pairs(pairs: readonly KvPair[]): void
  entries(group: GroupId, entries: readonly Entry[]): void
}

const READS_AHEAD = 8
/** The store of sorted entries has no members. */
const NO_NODE = 0
/** Entries of a log that has no base begin after this one, which never has a command. */
const FIRST_INDEX = 1

export class PointReader {
  readonly head: BackupHead
  /** All groups of the point, in ascending order. */
  readonly rows: readonly GroupRow[]
  /** The descriptions of the logs that a partial point has only in an older state, or not at all. */
  readonly lacking: ReadonlyMap<GroupId, string>
  onProgress: ReadProgress | undefined
  readonly #objects: BackupObjects
  readonly #loaded: LoadedManifest
  /** The size of every object that the point needs, by name. */
  readonly #sizes: ReadonlyMap<string, number>
  #progress = { bytes: 0, totalBytes: 0 }

  /**
   * The groups outside `includes` count as skipped. Rejects with dataDamaged, which names a missing or corrupt object, with dataVersion, or
   * with the store's error.
   */
  static async open(objects: BackupObjects, point: StoredManifest, includes = (_group: GroupId): boolean => true): Promise<PointReader> {
    const whole = await loadManifest(objects.store, point)
    const loaded = { ...whole, rows: new Map([...whole.rows].filter(([group]) => includes(group))) }
    const needed = new Set(namesOf(objects, loaded, [...loaded.rows.values()]))
    const sizes = new Map<string, number>()
    for (const folder of ['bases', 'entries'] as const)
      for await (const { name, bytes } of objects.list(folder)) if (needed.delete(name)) sizes.set(name, bytes)
    const [missing] = needed
    if (missing === undefined) return new PointReader(objects, loaded, sizes, [...whole.rows.keys()])
    throw new PlatformError(
      ERROR_CODES.dataDamaged,
      `${missing} is missing${needed.size > 1 ? `, and so are ${needed.size - 1} other objects` : ''}`,
    )
  }

  private constructor(objects: BackupObjects, loaded: LoadedManifest, sizes: ReadonlyMap<string, number>, groups: readonly GroupId[]) {
    const { manifest, rows } = loaded
    this.#objects = objects
    this.#loaded = loaded
    this.#sizes = sizes
    this.rows = [...rows.values()].sort((a, b) => a.group - b.group)
    this.lacking = new Map(manifest.lacking)
    this.head = {
      ...manifest.head,
      isCollected: true,
      skippedGroups: [...groups, ...this.lacking.keys()].filter((group) => !rows.has(group)),
    }
  }

  /** An upper bound on the disk space that a restore of these groups takes. Their entries are on the disk twice for a while. */
  static spaceFor(rows: readonly GroupRow[]): number {
    return rows.reduce((sum, { base, entryBytes }) => sum + (base?.bytes ?? 0) + 2 * entryBytes, 0)
  }

  /** Reads and verifies every object of the backup itself. Resolves with their size, and rejects like `open`. */
  async verify(visitor?: PointVisitor): Promise<number> {
    this.#beginProgress(this.rows)
    for await (const { group, entries } of this.#entries(this.rows)) visitor?.entries(group, entries)
    for (const row of this.rows)
      for await (const { kind, bytes } of this.#base(row))
        if (kind === 'pairs') visitor?.pairs(decodePairs(bytes))
        else if (kind === 'entries') visitor?.entries(row.group, decodeEntries(bytes).entries)
    return this.#progress.totalBytes
  }

  /** Yields the records of `rows`, and only the end of any other group. Throws like `open` rejects. */
  async *records({ disk, clock }: Pick<Ports, 'disk' | 'clock'>, rows: readonly GroupRow[]): AsyncGenerator<BackupRecord, void> {
    const sorted = new FileLogStore(disk, clock, { directory: SORTED_ENTRIES })
    const wanted = new Set(rows)
    this.#beginProgress(rows)
    await sorted.open()
    try {
      for await (const { group, entries, first } of this.#entries(rows)) {
        if (sorted.stateOf(group) === undefined)
          await sorted.write([soleMemberLog(group, NO_NODE, { index: first.index - 1, term: first.term })], { sync: false })
        await sorted.write([{ group, entries }], { sync: false })
      }
      for (const row of this.rows) {
        const { group, index, term } = row
        if (wanted.has(row)) {
          yield* this.#base(row)
          for await (const entries of entryPages(sorted, group, firstAfterBase(row), index)) yield entriesRecord(group, entries)
        }
        yield groupEndRecord({ group, last: { index, term } })
      }
    } finally {
      await sorted.close()
      await removeDirectory(disk, SORTED_ENTRIES)
    }
  }

  /** The entries between each base and the point, without repeats. A writer that took over may have uploaded some again. */
  async *#entries(rows: readonly GroupRow[]): AsyncGenerator<{ group: GroupId; entries: readonly Entry[]; first: Entry }, void> {
    const pending = new Map(rows.map((row) => [row.group, { row, next: firstAfterBase(row) }]))
    const numbered = entryObjectsOf(this.#objects, this.#loaded.manifest, rows)
    let at = 0
    for await (const bytes of this.#read(numbered.map(({ name }) => name))) {
      const { number, name } = numbered[at++] as (typeof numbered)[number]
      for await (const record of naming(() => name, readBackup(chunksOf(bytes)))) {
        const { group, entries: all } = decodeEntries(record.bytes)
        const cursor = pending.get(group)
        if (cursor === undefined || number < (cursor.row.start?.object ?? Number.POSITIVE_INFINITY)) continue
        const entries = all.filter(({ index }) => index >= cursor.next && index <= cursor.row.index)
        const [first] = entries
        if (first?.index !== cursor.next) continue
        cursor.next += entries.length
        yield { group, entries, first }
      }
    }
    for (const { row, next } of pending.values())
      if (next <= row.index) throw new PlatformError(ERROR_CODES.dataDamaged, `the point lacks entry ${next} of raft group ${row.group}`)
  }

  /** Without its end. */
  async *#base({ base }: GroupRow): AsyncGenerator<BackupRecord, void> {
    if (base === undefined) return
    const names = partsOfBase(this.#objects, base)
    const parts = this.#read(names)
    let count = 0
    async function* counted(): AsyncGenerator<Buffer, void> {
      for await (const part of parts) {
        count++
        yield part
      }
    }
    for await (const record of naming(() => names[Math.max(0, count - 1)], readBackup(counted()))) if (record.kind !== 'group') yield record
  }

  async *#read(names: readonly string[]): AsyncGenerator<Buffer, void> {
    for await (const bytes of readObjects(this.#objects.store, this.#stored(names), READS_AHEAD)) {
      this.#progress.bytes += bytes.length
      this.onProgress?.(this.#progress.bytes, this.#progress.totalBytes)
      yield bytes
    }
  }

  #stored(names: readonly string[]): readonly StoredObject[] {
    return names.map((name) => ({ name, bytes: this.#sizes.get(name) ?? 0 }))
  }

  #beginProgress(rows: readonly GroupRow[]): void {
    this.#progress = { bytes: 0, totalBytes: bytesOfParts(this.#stored(namesOf(this.#objects, this.#loaded, rows))) }
  }
}

const firstAfterBase = ({ base }: GroupRow): number => (base?.index ?? FIRST_INDEX) + 1

const namesOf = (objects: BackupObjects, { manifest }: LoadedManifest, rows: readonly GroupRow[]): readonly string[] => [
  ...rows.flatMap(({ base }) => (base === undefined ? [] : partsOfBase(objects, base))),
  ...entryObjectsOf(objects, manifest, rows).map(({ name }) => name),
]

async function* chunksOf(bytes: Buffer): AsyncGenerator<Buffer, void> {
  yield bytes
}

/** Adds the name of the object that is being read to a report of corruption. */
async function* naming(name: () => string | undefined, records: AsyncIterable<BackupRecord>): AsyncGenerator<BackupRecord, void> {
  try {
    yield* records
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.dataDamaged) || error.cause !== undefined) throw error
    throw new PlatformError(ERROR_CODES.dataDamaged, `${name()} is corrupt: ${error.message}`, { cause: error })
  }
}
