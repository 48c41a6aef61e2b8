// SPDX-License-Identifier: Apache-2.0
// The per-subject settings with a global default, stored in the cluster, such as the compatibility level.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { ItemPlan } from '#contract/resource/binding'
import type { ItemOf } from '#contract/resource/resource'
import { COMPATIBILITIES, MODES, POLICIES, type SCHEMA_REGISTRY } from '#contract/resource/schemas'

export type Compatibility = (typeof COMPATIBILITIES)[number]
export type Policy = (typeof POLICIES)[number]

/** What is set for one subject itself, or for all. */
export type SubjectSettings = ItemOf<typeof SCHEMA_REGISTRY>

/** The key of the global setting. */
export const ALL_SUBJECTS = ''
/** A subject can have a setting before it has a version. */
const ENTRIES_MAX = 50_000

/** Stored in the table 'schema-NAME', as {NAME: value}. */
export class SchemaSetting<Value extends string> {
  readonly #name: string
  readonly #table: ClusterTable<Readonly<Record<string, Value>>>
  readonly values: readonly [Value, ...Value[]]

  /** The first of `values` is the default. */
  constructor(tables: ClusterTables, name: string, values: readonly [Value, ...Value[]]) {
    this.#name = name
    this.values = values
    this.#table = tables.table(`schema-${name}`, (stored) => {
      const value = values.find((one) => one === (stored as Readonly<Record<string, unknown>>)[name])
      return value && { [name]: value }
    })
  }

  follow(changed: (subjects: readonly string[]) => void): Promise<void> {
    return this.#table.watch(changed)
  }

  subjects(): Iterable<string> {
    return this.#table.entries.keys()
  }

  /** What is set for the subject itself. */
  own(subject: string): Value | undefined {
    return this.#table.entries.get(subject)?.[this.#name]
  }

  /** As `own`, with every change that was acknowledged on any node. */
  async read(subject: string): Promise<Value | undefined> {
    return (await this.#table.read(subject))?.[this.#name]
  }

  /** What is set for the subject, or else for all subjects. */
  explicit(subject: string): Value | undefined {
    return this.own(subject) ?? this.own(ALL_SUBJECTS)
  }

  /** The subject's effective value. */
  of(subject: string): Value {
    return this.explicit(subject) ?? this.values[0]
  }

  /** Undefined removes the value. `verify` sees the one that is replaced, and may throw. Rejects with quotaExceeded. */
  async set(subject: string, value: Value | undefined, verify?: (stored: Value | undefined) => void): Promise<void> {
    if (value !== undefined && this.own(subject) === undefined && this.#table.entries.size >= ENTRIES_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `at most ${ENTRIES_MAX} subjects have a ${this.#name} of their own`)
    await this.#table.update(subject, (stored) => {
      verify?.(stored?.[this.#name])
      return value && { [this.#name]: value }
    })
  }
}

export class SchemaSettings {
  readonly compatibility: SchemaSetting<Compatibility>
  readonly policy: SchemaSetting<Policy>
  readonly normalize: SchemaSetting<'false' | 'true'>
  readonly mode: SchemaSetting<(typeof MODES)[number]>
  readonly #byField: readonly (readonly [field: keyof SubjectSettings, SchemaSetting<string>])[]

  constructor(tables: ClusterTables) {
    this.compatibility = new SchemaSetting(tables, 'compatibility', COMPATIBILITIES)
    this.policy = new SchemaSetting(tables, 'policy', POLICIES)
    this.normalize = new SchemaSetting(tables, 'normalize', ['false', 'true'])
    this.mode = new SchemaSetting(tables, 'mode', MODES)
    this.#byField = [
      ['compatibility', this.compatibility],
      ['compatibilityPolicy', this.policy],
      ['normalize', this.normalize],
      ['mode', this.mode],
    ]
  }

  subjects(): readonly string[] {
    return this.#byField.flatMap(([, setting]) => [...setting.subjects()])
  }

  own(subject: string): SubjectSettings {
    return settingsOf(this.#byField.map(([field, setting]) => [field, setting.own(subject)]))
  }

  async read(subject: string): Promise<SubjectSettings> {
    return settingsOf(await Promise.all(this.#byField.map(async ([field, setting]) => [field, await setting.read(subject)] as const)))
  }

  /**
   * The admin API, resource files and the registry API all change settings through this. It writes those that differ, each by
   * compare-and-set, and the precondition sees `before` with the value that a write replaces.
   */
  plan(subject: string, after: SubjectSettings, before: SubjectSettings = {}): ItemPlan<SubjectSettings> {
    return {
      commit: async (precondition) => {
        for (const [field, setting] of this.#byField.filter(([name]) => before[name] !== after[name]))
          await setting.set(subject, after[field]?.toString(), (value) =>
            precondition(settingsOf(Object.entries({ ...before, [field]: value }))),
          )
      },
    }
  }

  async clear(subject: string): Promise<void> {
    await Promise.all(this.#byField.map(([, setting]) => setting.set(subject, undefined)))
  }
}

export const settingsOf = (values: readonly (readonly [field: string, value: unknown])[]): SubjectSettings =>
  Object.fromEntries(
    values.flatMap(([field, value]) => (value === undefined ? [] : [[field, field === 'normalize' ? String(value) === 'true' : value]])),
  )
