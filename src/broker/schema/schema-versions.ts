// SPDX-License-Identifier: Apache-2.0
// The versions of all schemas, as the cluster stores them, and their numbers. Every node has all of them in memory.
//
// Entries are named by a serial number, and the next one is free only once: a node that adds an entry has seen all that were added before, on whichever node. So it
// knows the next id and the next version. An entry without an id has its serial number as id.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import { identityOf, type SchemaReference, type SchemaSource } from './schema-identity.ts'
import { SCHEMA_TYPES } from './schema-languages.ts'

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
  /** Of one counter for all subjects. Equal schemas have the same. */
  readonly id: number
  /** Equal for equal schemas. */
  readonly identity: string
  readonly createdMs: number
  readonly isDeleted: boolean
}

/** Numbers that a version had in another registry. */
export interface GivenNumbers {
  readonly id?: number | undefined
  readonly version?: number | undefined
}

/** Of all schemas together, and so much for each besides its text. */
const TOTAL_BYTES_MAX = 16 * 1024 * 1024
const ENTRY_BYTES = 256
/** The entry of an erased version stays so long, so that a node that lags does not find its serial number free. */
const ERASED_KEPT_MS = 10 * 60_000

export class SchemaVersions {
  readonly #table: ClusterTable<StoredVersion>
  readonly #clock: Clock
  /** By serial number; without the erased ones. */
  readonly #versions = new Map<number, SchemaVersion>()
  readonly #bySubject = new Map<string, SchemaVersion[]>()
  readonly #byId = new Map<number, SchemaVersion[]>()
  #serialMax = 0
  #idMax = 0
  #bytes = 0

  constructor(tables: ClusterTables, clock: Clock) {
    this.#table = tables.table('schemas', readVersion)
    this.#clock = clock
  }

  follow(changed: () => void): Promise<void> {
    return this.#table.follow((keys) => {
      this.#arrange(keys)
      changed()
    })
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

  /** Also a deleted one. */
  find(subject: string, version: number): SchemaVersion | undefined {
    return this.#bySubject.get(subject)?.find((one) => one.version === version)
  }

  /** Versions that have a reference to this one, with the deleted ones. */
  referrersOf({ subject, version }: SchemaVersion): readonly SchemaVersion[] {
    return [...this.#versions.values()].filter(({ references }) =>
      references.some((to) => to.subject === subject && to.version === version),
    )
  }

  /** Resolves when this node has every version that was added before the call. */
  async catchUp(): Promise<void> {
    for (let asked = 0; asked !== this.nextSerial; ) {
      asked = this.nextSerial
      await this.#table.refresh(String(asked))
    }
  }

  /** Undefined when another version has taken `serial`, which was `nextSerial` when the caller began to look. Rejects with quotaExceeded. */
  async add(serial: number, subject: string, source: SchemaSource, given: GivenNumbers): Promise<SchemaVersion | undefined> {
    const { type, schema, references } = source
    if (this.#bytes + bytesOf(source) > TOTAL_BYTES_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, 'there is no room for more schemas: delete some')
    const identity = identityOf(source)
    const id = given.id ?? [...this.#versions.values()].find((one) => one.identity === identity)?.id ?? this.#idMax + 1
    const version = given.version ?? this.#versionMaxOf(subject) + 1
    const entry = { subject, version, id, type, schema, ...(references.length > 0 && { references }), createdMs: this.#clock.realtime() }
    if (!(await this.#table.add(String(serial), entry))) return undefined
    await this.#sweep()
    return versionOf(serial, entry)
  }

  /** It can still be found by its id. */
  async delete({ serial }: SchemaVersion): Promise<void> {
    const entry = this.#table.entries.get(String(serial))
    if (entry !== undefined) await this.#table.put(String(serial), { ...entry, isDeleted: true })
  }

  async erase({ serial, subject, version, id, type, createdMs }: SchemaVersion): Promise<void> {
    const erasedMs = this.#clock.realtime()
    await this.#table.put(String(serial), { subject, version, id, type, schema: '', createdMs, isDeleted: true, erasedMs })
    await this.#sweep()
  }

  /** Counts the erased versions too, but not those of an earlier subject of this name. */
  #versionMaxOf(subject: string): number {
    const first = (this.#bySubject.get(subject) ?? []).reduce((lowest, { serial }) => Math.min(lowest, serial), Number.POSITIVE_INFINITY)
    let highest = 0
    for (const [key, entry] of this.#table.entries)
      if (entry.subject === subject && Number(key) >= first) highest = Math.max(highest, entry.version)
    return highest
  }

  #arrange(changed: readonly string[]): void {
    for (const key of changed) {
      const entry = this.#table.entries.get(key)
      if (entry === undefined || entry.schema === '') this.#versions.delete(Number(key))
      else this.#versions.set(Number(key), versionOf(Number(key), entry))
    }
    this.#bytes = 0
    for (const [key, entry] of this.#table.entries) {
      this.#serialMax = Math.max(this.#serialMax, Number(key))
      this.#idMax = Math.max(this.#idMax, entry.id ?? Number(key))
      this.#bytes += bytesOf(entry)
    }
    const newestFirst = [...this.#versions.values()].sort((a, b) => b.version - a.version)
    groupInto(this.#bySubject, newestFirst, ({ subject }) => subject)
    groupInto(this.#byId, newestFirst, ({ id }) => id)
  }

  /** Removes the entries of erased versions once later ones show that their numbers are taken. */
  async #sweep(): Promise<void> {
    const beforeMs = this.#clock.realtime() - ERASED_KEPT_MS
    for (const [key, { subject, version, id = Number(key), schema, erasedMs = 0 }] of [...this.#table.entries]) {
      if (schema !== '' || erasedMs > beforeMs || Number(key) === this.#serialMax || id === this.#idMax) continue
      const newest = this.#bySubject.get(subject)?.[0]
      if (newest === undefined || newest.serial > Number(key) || newest.version > version) await this.#table.remove(key)
    }
  }
}

function groupInto<Key>(groups: Map<Key, SchemaVersion[]>, versions: readonly SchemaVersion[], keyOf: (one: SchemaVersion) => Key): void {
  groups.clear()
  for (const version of versions) {
    const group = groups.get(keyOf(version))
    if (group === undefined) groups.set(keyOf(version), [version])
    else group.push(version)
  }
}

const bytesOf = ({ schema, references = [] }: Pick<StoredVersion, 'schema' | 'references'>): number =>
  schema.length + (1 + references.length) * ENTRY_BYTES

function versionOf(serial: number, entry: StoredVersion): SchemaVersion {
  const { subject, version, id = serial, type, schema, references = [], createdMs, isDeleted = false } = entry
  const source = { type, schema, references }
  return { ...source, serial, subject, version, id, identity: identityOf(source), createdMs, isDeleted }
}

function readVersion(value: unknown): StoredVersion | undefined {
  const entry = value as Partial<StoredVersion>
  const isWhole = typeof entry.subject === 'string' && Number.isSafeInteger(entry.version) && typeof entry.schema === 'string'
  return isWhole && SCHEMA_TYPES.some((type) => type === entry.type) ? (entry as StoredVersion) : undefined
}
