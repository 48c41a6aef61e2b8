// SPDX-License-Identifier: Apache-2.0
// The versions of all schemas, as the cluster stores them, and their numbers. Every node has all of them in memory.
//
// Entries are named by a serial number, and the next one is free only once: a node that adds an entry has seen all that were added before, on whichever node. So it
// knows the next id and the next version. An entry without an id has its serial number as id.

import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Clock, expiryTime } from '#base/port/clock'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import { SCHEMA_TYPES, type SchemaType } from '#schema'
import { identityOf, type SchemaReference, type SchemaSource, spellingOf } from './schema-identity.ts'

interface StoredVersion extends Omit<SchemaSource, 'references'> {
  readonly subject: string
  readonly version: number
  readonly id?: number
  readonly references?: readonly SchemaReference[]
  readonly createdMs: number
  /** With its text, the version can still be found by its id. With an empty text it is erased: the entry only keeps its numbers from being given again. */
  readonly isDeleted?: true
  readonly erasedMs?: number
}

export interface SchemaVersion extends SchemaSource {
  readonly serial: number
  readonly subject: string
  readonly version: number
  /** Allocated from one counter for all subjects. Equal schemas share an id. */
  readonly id: number
  /** Equal for equal schemas. Computed on first use, which parses the schema. */
  identity(): string
  readonly createdMs: number
  readonly isDeleted: boolean
}

/** A version to store. Without an id, it gets that of an equal schema, or a new one. */
export interface NewVersion extends SchemaSource, Pick<SchemaVersion, 'subject' | 'version' | 'isDeleted'> {
  readonly id: number | undefined
}

export type NumberedVersion = NewVersion & { readonly id: number }

/** Resolves references. */
export interface VersionLookup {
  find(subject: string, version: number): SchemaSource | undefined
}

/** Numbers that a version had in another registry. */
export interface GivenNumbers {
  readonly id?: number | undefined
  readonly version?: number | undefined
}

/** The limit for all schemas together. Each counts as its text plus ENTRY_BYTES. */
const TOTAL_BYTES_MAX = 16 * 1024 * 1024
const ENTRY_BYTES = 256
/** How long a tombstone is kept, so that a lagging node does not reuse its serial number. */
const ERASED_KEPT_MS = 10 * 60_000
/** Characters of schema text that are parsed without letting the event loop run. */
const IDENTIFIED_AT_ONCE = 16 * 1024

export class SchemaVersions {
  readonly #table: VersionedTable<StoredVersion>
  readonly #clock: Clock
  /** By serial number; without the erased ones. */
  readonly #versions = new Map<number, SchemaVersion>()
  readonly #bySubject = new Map<string, SchemaVersion[]>()
  readonly #byId = new Map<number, SchemaVersion[]>()
  readonly #types = new Set<SchemaType>()
  /** What each entry counts towards `#bytes`, by its name. */
  readonly #sizes = new Map<string, number>()
  readonly #share: LoopShare
  #serialMax = 0
  #idMax = 0
  #bytes = 0

  constructor(tables: ClusterTables, clock: Clock) {
    this.#table = tables.versionedTable('schemas', readVersion)
    this.#clock = clock
    this.#share = new LoopShare(clock)
  }

  follow(changed: (subjects: ReadonlySet<string>) => void): Promise<void> {
    return this.#table.watch((keys) => changed(this.#arrange(keys)))
  }

  /** The languages that have occurred. */
  get types(): ReadonlySet<SchemaType> {
    return this.#types
  }

  /** The newest first, with the deleted ones. */
  get bySubject(): ReadonlyMap<string, readonly SchemaVersion[]> {
    return this.#bySubject
  }

  /** With the deleted ones. */
  get byId(): ReadonlyMap<number, readonly SchemaVersion[]> {
    return this.#byId
  }

  /** Changes with every version that is added. */
  get nextSerial(): number {
    return this.#serialMax + 1
  }

  /** Includes deleted versions. */
  find(subject: string, version: number): SchemaVersion | undefined {
    return this.#bySubject.get(subject)?.find((one) => one.version === version)
  }

  /** The first candidate with the same spelling, or else the oldest that is the same schema. */
  async findEqual(source: SchemaSource, candidates: Iterable<SchemaVersion>): Promise<SchemaVersion | undefined> {
    const identity = identityOf(source)
    let spelling: string | undefined
    let oldest: SchemaVersion | undefined
    let unpaused = source.schema.length
    for (const candidate of candidates) {
      if (candidate.type !== source.type) continue
      unpaused += candidate.schema.length
      if (unpaused > IDENTIFIED_AT_ONCE) {
        await this.#share.enter()
        unpaused = 0
      }
      if (candidate.identity() !== identity) continue
      if (candidate.schema === source.schema) return candidate
      spelling ??= spellingOf(source)
      if (spellingOf(candidate) === spelling) return candidate
      if (oldest === undefined || candidate.serial < oldest.serial) oldest = candidate
    }
    return oldest
  }

  /** Versions that have a reference to one of these versions of a subject, with the deleted ones. */
  referrersOf(subject: string, versions: readonly SchemaVersion[]): readonly SchemaVersion[] {
    const numbers = new Set(versions.map(({ version }) => version))
    return [...this.#versions.values()].filter(({ references }) =>
      references.some((to) => to.subject === subject && numbers.has(to.version)),
    )
  }

  /** Resolves when this node has every version that was added before the call. */
  async catchUp(): Promise<void> {
    for (let asked = 0; asked !== this.nextSerial; ) {
      asked = this.nextSerial
      await this.#table.refresh(String(asked))
    }
  }

  /** Resolves when this node also has every deletion of the subject's versions. */
  async refresh(subject: string): Promise<void> {
    await this.catchUp()
    await Promise.all(this.#bySubject.get(subject)?.map(({ serial }) => this.#table.refresh(String(serial))) ?? [])
  }

  /** The id of an equal schema, or else the next one above `floor`. */
  async idFor(source: SchemaSource, floor = 0): Promise<number> {
    return (await this.findEqual(source, this.#versions.values()))?.id ?? Math.max(this.#idMax, floor) + 1
  }

  /** Undefined when another version has taken `serial`, which was `nextSerial` when the caller began to look. Rejects with quotaExceeded. */
  async add(serial: number, subject: string, source: SchemaSource, given: GivenNumbers): Promise<SchemaVersion | undefined> {
    const [id, version] = [given.id ?? (await this.idFor(source)), given.version ?? this.versionMaxOf(subject) + 1]
    return (await this.addAll(serial, [{ ...source, subject, version, id, isDeleted: false }]))?.[0]
  }

  /** As `add`, for several versions at once. */
  async addAll(serial: number, versions: readonly NumberedVersion[]): Promise<readonly SchemaVersion[] | undefined> {
    if (versions.reduce((sum, version) => sum + bytesOf(version), this.#bytes) > TOTAL_BYTES_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, 'the total size limit for schemas is reached: delete some')
    const createdMs = this.#clock.realtime()
    const entries = versions.map(({ subject, version, id, type, schema, references, isDeleted }, at): [string, StoredVersion] => [
      String(serial + at),
      { subject, version, id, type, schema, ...(references.length > 0 && { references }), createdMs, ...(isDeleted && { isDeleted }) },
    ])
    if (!(await this.#table.commitIf(new Map(entries.map(([key]) => [key, 0])), new Map(entries)))) {
      await this.catchUp()
      return undefined
    }
    await this.#sweep()
    return entries.map(([key, entry]) => versionOf(Number(key), entry))
  }

  /** A soft-deleted version can still be found by its id. `verify` sees the state that the write depends on, and may throw. */
  async change({ serial, id }: SchemaVersion, how: 'delete' | 'restore' | 'erase', verify: () => void): Promise<void> {
    const key = String(serial)
    for (;;) {
      await Promise.all([this.catchUp(), this.#table.refresh(key)])
      verify()
      const stored = this.#table.entries.get(key)
      if (stored === undefined || stored.schema === '') return
      const { isDeleted: _, ...live } = stored
      const { subject, version, type, createdMs } = stored
      const erased = { subject, version, id, type, schema: '', createdMs, erasedMs: this.#clock.realtime() }
      const entry: StoredVersion = how === 'restore' ? live : { ...(how === 'erase' ? erased : live), isDeleted: true }
      const expected = new Map([[key, this.#table.revisionOf(key)]]).set(String(this.nextSerial), 0)
      if (await this.#table.commitIf(expected, new Map([[key, entry]]))) return how === 'erase' ? await this.#sweep() : undefined
    }
  }

  /** Counts the erased versions too, but not those of an earlier subject of this name. */
  versionMaxOf(subject: string): number {
    const first = (this.#bySubject.get(subject) ?? []).reduce((lowest, { serial }) => Math.min(lowest, serial), Number.POSITIVE_INFINITY)
    let highest = 0
    for (const [key, entry] of this.#table.entries)
      if (entry.subject === subject && Number(key) >= first) highest = Math.max(highest, entry.version)
    return highest
  }

  /** Updates the indexes for the changed entries, and returns the subjects affected. */
  #arrange(changed: readonly string[]): ReadonlySet<string> {
    const removed = new Set<SchemaVersion>()
    const added: SchemaVersion[] = []
    for (const key of new Set(changed)) {
      const serial = Number(key)
      const [before, entry] = [this.#versions.get(serial), this.#table.entries.get(key)]
      if (before !== undefined) removed.add(before)
      if (entry === undefined || entry.schema === '') this.#versions.delete(serial)
      else added.push(versionOf(serial, entry))
      this.#bytes -= this.#sizes.get(key) ?? 0
      this.#sizes.delete(key)
      if (entry === undefined) continue
      this.#sizes.set(key, bytesOf(entry))
      this.#bytes += bytesOf(entry)
      this.#serialMax = Math.max(this.#serialMax, serial)
      this.#idMax = Math.max(this.#idMax, entry.id ?? serial)
    }
    for (const version of added) {
      this.#versions.set(version.serial, version)
      this.#types.add(version.type)
    }
    regroup(this.#byId, removed, added, ({ id }) => id)
    return regroup(this.#bySubject, removed, added, ({ subject }) => subject)
  }

  /** Removes the entries of erased versions once later ones show that their numbers are taken. */
  async #sweep(): Promise<void> {
    const beforeMs = expiryTime(this.#clock) - ERASED_KEPT_MS
    for (const [key, { subject, version, id = Number(key), schema, erasedMs = 0 }] of [...this.#table.entries]) {
      if (schema !== '' || erasedMs > beforeMs || Number(key) === this.#serialMax || id === this.#idMax) continue
      const newest = this.#bySubject.get(subject)?.[0]
      if (newest === undefined || newest.serial > Number(key) || newest.version > version)
        await this.#table.commitIf(new Map(), new Map([[key, undefined]]))
    }
  }
}

/** Replaces the affected groups, since callers may still iterate over the old ones. Returns their keys. */
function regroup<Key>(
  groups: Map<Key, SchemaVersion[]>,
  removed: ReadonlySet<SchemaVersion>,
  added: readonly SchemaVersion[],
  keyOf: (one: SchemaVersion) => Key,
): ReadonlySet<Key> {
  const keys = new Set([...removed, ...added].map(keyOf))
  for (const key of keys) groups.set(key, groups.get(key)?.filter((one) => !removed.has(one)) ?? [])
  for (const version of added) groups.get(keyOf(version))?.push(version)
  for (const key of keys) {
    const group = groups.get(key) ?? []
    if (group.length === 0) groups.delete(key)
    else group.sort((a, b) => b.version - a.version || a.serial - b.serial)
  }
  return keys
}

const bytesOf = ({ schema, references = [] }: Pick<StoredVersion, 'schema' | 'references'>): number =>
  schema.length + (1 + references.length) * ENTRY_BYTES

function versionOf(serial: number, entry: StoredVersion): SchemaVersion {
  const { subject, version, id = serial, type, schema, references = [], createdMs, isDeleted = false } = entry
  const source = { type, schema, references }
  let identity: string | undefined
  return { ...source, serial, subject, version, id, createdMs, isDeleted, identity: () => (identity ??= identityOf(source)) }
}

function readVersion(value: unknown): StoredVersion | undefined {
  const entry = value as Partial<StoredVersion>
  const isWhole = typeof entry.subject === 'string' && Number.isSafeInteger(entry.version) && typeof entry.schema === 'string'
  return isWhole && SCHEMA_TYPES.some((type) => type === entry.type) ? (entry as StoredVersion) : undefined
}
