// SPDX-License-Identifier: Apache-2.0
// A schema as one item with all its versions and settings. Stored messages carry the ids of versions, so an item can add versions and
// soft-delete them, but never change or drop one (D-4640).
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { lossOf } from '#contract/http/preview'
import { invalidField } from '#contract/http/route'
import type { ItemPlan, Precondition } from '#contract/resource/binding'
import type { ItemOf } from '#contract/resource/resource'
import type { SCHEMAS } from '#contract/resource/schemas'
import type { SchemaGuards } from './schema-guards.ts'
import { demandReadable, referenceKey, type SchemaSource, spellingOf } from './schema-identity.ts'
import type { SchemaRegistry } from './schema-registry.ts'
import { ALL_SUBJECTS, type SubjectSettings } from './schema-setting.ts'
import type { NewVersion, SchemaVersion, VersionLookup } from './schema-versions.ts'

type Item = ItemOf<typeof SCHEMAS>
type File = ReadonlyMap<string, Item>
type VersionItem = Item['versions'][number]

/** Changes one version. `verify` runs inside the compare-and-set. */
type Write = (verify: () => void) => Promise<void>

/** A subject that has a version, even a soft-deleted one, or a setting. */
export interface StoredSubject {
  readonly name: string
  readonly settings: SubjectSettings
  /** The newest first. */
  readonly versions: readonly SchemaVersion[]
}

export const itemOf = ({ name, settings, versions }: StoredSubject): Item => ({
  name,
  ...settings,
  versions: versions.toReversed().map(versionItemOf),
})

const versionItemOf = ({ version, id, type, schema, references, isDeleted }: Omit<NewVersion, 'subject'>): VersionItem => ({
  version,
  ...(id !== undefined && { id }),
  type,
  schema,
  ...(references.length > 0 && { references: references.map(({ name, subject, version }) => ({ name, subject, version })) }),
  ...(isDeleted && { isDeleted }),
})

/** The versions of a checked item. */
const versionsIn = ({ name, versions }: Item): readonly NewVersion[] =>
  versions.map(({ version = 0, id, references = [], isDeleted = false, ...source }) => ({
    ...source,
    subject: name,
    version,
    id,
    references,
    isDeleted,
  }))

const isSameSource = (a: SchemaSource, b: SchemaSource): boolean =>
  a.type === b.type &&
  referenceKey(a.references) === referenceKey(b.references) &&
  (a.schema === b.schema || spellingOf(a) === spellingOf(b))

export class SchemaItems {
  readonly #registry: SchemaRegistry
  readonly #guards: SchemaGuards
  readonly #indexes = new WeakMap<File, { readonly byName: ReadonlyMap<string, readonly NewVersion[]>; readonly idMax: number }>()

  constructor(registry: SchemaRegistry, guards: SchemaGuards) {
    this.#registry = registry
    this.#guards = guards
  }

  async all(): Promise<readonly StoredSubject[]> {
    const { versions, settings } = this.#registry
    await versions.catchUp()
    const names = new Set([...versions.bySubject.keys(), ...settings.subjects()])
    return [...names].flatMap((name) => (name === ALL_SUBJECTS ? [] : (this.#subjectOf(name, settings.own(name)) ?? [])))
  }

  async find(name: string): Promise<StoredSubject | undefined> {
    const [settings] = await Promise.all([this.#registry.settings.read(name), this.#registry.versions.refresh(name)])
    return this.#subjectOf(name, settings)
  }

  /** Numbers the versions, and replaces those that exist with their stored form. */
  async check(item: Item, current: StoredSubject | undefined): Promise<Item> {
    const stored = current?.versions.toReversed() ?? []
    const versions: VersionItem[] = []
    let previous = 0
    for (const [at, { version: number, id, references = [], isDeleted = false, type, schema }] of item.versions.entries()) {
      const source = { type, schema, references }
      const refuse = (field: string, message: string) => invalidField(`body.versions.${at}.${field}`, message)
      if (number !== undefined && number <= previous)
        throw refuse('version', `expected more than ${previous}: the oldest version comes first`)
      await inVersion(at, async () => demandReadable(schema))
      const later = stored.filter(({ version }) => version > previous)
      const existing =
        number === undefined
          ? (later.find((one) => isSameSource(one, source)) ?? later[0])
          : later.find(({ version }) => version === number)
      if (existing !== undefined && !isSameSource(existing, source))
        throw refuse('schema', `version ${existing.version} is stored with another schema, and cannot change; add a new version after it`)
      if (existing !== undefined && existing.id !== (id ?? existing.id))
        throw refuse('id', `version ${existing.version} has the id ${existing.id}, which stored messages may carry`)
      if (existing === undefined && references.length === 0) await inVersion(at, () => this.#registry.parsed.parse(source))
      previous = existing?.version ?? number ?? Math.max(previous, current ? this.#registry.versions.versionMaxOf(item.name) : 0) + 1
      versions.push(versionItemOf({ ...source, id, ...existing, version: previous, isDeleted }))
    }
    const missing = stored.find((one) => !versions.some(({ version }) => version === one.version))
    if (missing !== undefined)
      throw invalidField('body.versions', `the stored version ${missing.version} is missing; copy it from an export, or erase it first`)
    return { ...item, versions }
  }

  /** Modes restrict clients, so they do not apply: a registry that is run from git can stay read-only. */
  async plan(item: Item, current: StoredSubject | undefined, file: File = new Map()): Promise<ItemPlan<StoredSubject>> {
    const registry = this.#registry
    const { name, versions: _, ...settings } = item
    const wanted = versionsIn(item)
    const storedOf = ({ version }: NewVersion) => current?.versions.find((one) => one.version === version)
    const { byName, idMax } = this.#indexOf(file)
    const lookup: VersionLookup = {
      find: (subject, number) =>
        registry.versions.find(subject, number) ??
        (subject === name ? wanted : byName.get(subject))?.find(({ version }) => version === number),
    }
    for (const [at, version] of wanted.entries()) {
      const stored = storedOf(version)
      if (stored !== undefined && (!stored.isDeleted || version.isDeleted)) continue
      const earlier = wanted.slice(0, at).filter(({ isDeleted }) => !isDeleted)
      await inVersion(at, () => registry.demandAdmissible(version, earlier.reverse(), settings, lookup))
    }
    const kept = wanted.flatMap(({ version, isDeleted }) => (isDeleted ? [] : version))
    const leaving = current?.versions.filter(({ version, isDeleted }) => !isDeleted && !kept.includes(version)) ?? []
    if (leaving.length > 0) {
      this.#guards.demandUnused(name, kept)
      registry.demandUnreferenced(name, leaving, 'delete')
    }
    const idFloor = wanted.reduce((highest, { id = 0 }) => Math.max(highest, id), idMax)
    // Deletions come last, so that the topics of the schema always have a version.
    const writes = [
      ...wanted.flatMap((version): Write | [] => {
        const stored = storedOf(version)
        if (stored === undefined) return (verify) => registry.importVersion(version, idFloor, verify)
        return stored.isDeleted && !version.isDeleted ? (verify) => registry.versions.change(stored, 'restore', verify) : []
      }),
      ...this.#removalsOf(leaving, 'delete'),
    ]
    return {
      commit: async (precondition) => {
        await this.#run(writes, name, current, precondition)
        await registry.settings
          .plan(name, settings, current?.settings)
          .commit((stored = {}) => precondition(withSettings(name, current?.versions, stored)))
      },
    }
  }

  /** Deletes some versions, or with the last one the subject. The admin API and the registry API both delete through this. */
  planRemoval(name: string, versions: readonly SchemaVersion[], how: 'delete' | 'erase', current?: StoredSubject) {
    const registry = this.#registry
    const live = registry.subjects.get(name)?.versions ?? []
    const kept = live.filter((one) => !versions.some(({ serial }) => serial === one.serial)).map(({ version }) => version)
    if (kept.length < live.length) this.#guards.demandUnused(name, kept)
    registry.demandWritable(name)
    registry.demandUnreferenced(name, versions, how)
    const which = versions.length === 1 && kept.length > 0 ? `version ${versions[0]?.version}` : 'every version'
    const message = `${which} of schema '${name}' is erased, and can no longer be used to decode stored messages`
    return {
      effects: async () => (how === 'erase' && versions.length > 0 ? lossOf('data-loss', message) : []),
      commit: async (precondition: Precondition<StoredSubject> = () => {}): Promise<void> => {
        await this.#run(this.#removalsOf(versions, how), name, current, precondition)
        if (!registry.subjects.has(name)) await registry.settings.clear(name)
      },
    }
  }

  /** A file's versions may not be stored yet, although others refer to them, and their ids must stay free. */
  #indexOf(file: File) {
    const index = this.#indexes.get(file) ?? {
      byName: new Map([...file.values()].map((item) => [item.name, versionsIn(item)])),
      idMax: [...file.values()].flatMap(({ versions }) => versions).reduce((highest, { id = 0 }) => Math.max(highest, id), 0),
    }
    this.#indexes.set(file, index)
    return index
  }

  #removalsOf(versions: readonly SchemaVersion[], how: 'delete' | 'erase'): readonly Write[] {
    return versions.map((version) => (verify) => this.#registry.versions.change(version, how, verify))
  }

  /** Only the first write has the precondition, because it changes the item for the others. */
  async #run(
    writes: readonly Write[],
    name: string,
    current: StoredSubject | undefined,
    precondition: Precondition<StoredSubject>,
  ): Promise<void> {
    const verify = (): void => precondition(this.#subjectOf(name, current?.settings ?? {}))
    for (const [at, write] of writes.entries()) await write(at === 0 ? verify : () => {})
  }

  #subjectOf(name: string, settings: SubjectSettings): StoredSubject | undefined {
    return withSettings(name, this.#registry.versions.bySubject.get(name), settings)
  }
}

const withSettings = (
  name: string,
  versions: readonly SchemaVersion[] | undefined,
  settings: SubjectSettings,
): StoredSubject | undefined =>
  versions === undefined && Object.keys(settings).length === 0 ? undefined : { name, settings, versions: versions ?? [] }

/** Blames a refusal on the version at this index. */
async function inVersion(at: number, part: () => Promise<unknown>): Promise<void> {
  try {
    await part()
  } catch (error) {
    if (!isPlatformError(error) || error.code === ERROR_CODES.notReady) throw error
    throw invalidField(`body.versions.${at}.schema`, error.message)
  }
}
