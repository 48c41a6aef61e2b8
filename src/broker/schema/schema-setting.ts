// SPDX-License-Identifier: Apache-2.0
// A per-subject setting with a global default, stored in the cluster, such as the compatibility level.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'

export const COMPATIBILITIES = [
  'backward',
  'forward',
  'full',
  'none',
  'backward-transitive',
  'forward-transitive',
  'full-transitive',
] as const
/** 'backward': a new version reads what was written by the one before. 'forward': the reverse. '-transitive': the same with every earlier version. */
export type Compatibility = (typeof COMPATIBILITIES)[number]

/** 'lenient' lets a JSON Schema add properties to an open content model. */
export const POLICIES = ['strict', 'lenient'] as const
export type Policy = (typeof POLICIES)[number]

export const MODES = ['readwrite', 'readonly', 'readonly-override', 'import'] as const
/**
 * A global 'readonly-override' overrides per-subject modes. With 'import', new versions supply their own numbers and skip
 * compatibility checks.
 */
export type Mode = (typeof MODES)[number]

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

  /** What is set for the subject itself. */
  own(subject: string): Value | undefined {
    return this.#table.entries.get(subject)?.[this.#name]
  }

  /** What is set for the subject, or else for all subjects. */
  explicit(subject: string): Value | undefined {
    return this.own(subject) ?? this.own(ALL_SUBJECTS)
  }

  /** The subject's effective value. */
  of(subject: string): Value {
    return this.explicit(subject) ?? this.values[0]
  }

  /** Rejects with quotaExceeded. */
  async set(subject: string, value: Value): Promise<void> {
    if (this.own(subject) === undefined && this.#table.entries.size >= ENTRIES_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `at most ${ENTRIES_MAX} subjects have a ${this.#name} of their own`)
    await this.#table.put(subject, { [this.#name]: value })
  }

  async remove(subject: string): Promise<void> {
    await this.#table.remove(subject)
  }
}
