// SPDX-License-Identifier: Apache-2.0
// Validates a parsed TOML array of tables against its schema, collecting its errors.

import { type ConfigError, type Source, showShape, showValue } from './config-error.ts'
import { HIDDEN, type Tables } from './key.ts'
import { rowPath, snakeCase } from './schema.ts'
import { nearest, SUGGESTIONS_MAX } from './text/nearest.ts'
import { canonicalName } from './text/normalize.ts'
import { withHome } from './text/path-and-host.ts'

/** Tables after this many errors are not validated. */
const PROBLEMS_MAX = 10_000

export interface TablesResult {
  /** Keyed by camelCase name. Omitted optional keys are absent. */
  readonly rows: readonly Row[]
  readonly problems: readonly ConfigError[]
}

export type Row = Readonly<Record<string, unknown>>

export const isTable = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Date)

/** Locates the list, one of its tables (zero-based), or a key of that table as spelled in the file. */
export type SourceOf = (table?: number, name?: string) => Source

/** `home` is the home directory, for paths that begin with it. */
export function readTables(path: string, { columns }: Tables, value: unknown, sourceOf: SourceOf, home?: string): TablesResult {
  if (!Array.isArray(value) || !value.every(isTable)) {
    const holdsSecrets = Object.values(columns).some(({ secret, takesOthers }) => secret !== undefined || takesOthers === true)
    const shown = holdsSecrets ? showShape(value) : showValue(value)
    const problem = { path, value: shown, expected: `a list of tables, each under [[${path}]]`, nearest: undefined }
    return { rows: [], problems: [{ ...problem, source: sourceOf() }] }
  }
  const problems: ConfigError[] = []
  const places = Object.entries(columns).flatMap(([name, column]) =>
    column.takesOthers === true ? [] : [{ name, key: snakeCase(name), column }],
  )
  const others = Object.entries(columns).find(([, { takesOthers }]) => takesOthers === true)?.[0]
  const known = places.map(({ key }) => key)
  const names = new TableNames(path, known, sourceOf, problems)
  const rows = value.map((table, index): Row => {
    const row: Record<string, unknown> = {}
    if (problems.length >= PROBLEMS_MAX) return row
    if (others !== undefined)
      row[others] = Object.freeze(Object.fromEntries(Object.entries(table).filter(([name]) => !known.includes(name))))
    const written = others === undefined ? names.writtenIn(table, index) : undefined
    for (const { name, key, column } of places) {
      const at = written === undefined ? key : written.get(key)
      const given = at === undefined ? undefined : table[at]
      if (given === undefined && column.presence === 'optional') continue
      const accepted = given === undefined ? undefined : column.parse(column.path === true ? withHome(given, home) : given)
      if (accepted !== undefined) row[name] = accepted
      else
        problems.push({
          path: `${rowPath(path, index)}.${key}`,
          value: given === undefined ? undefined : column.secret !== undefined ? HIDDEN : showValue(given),
          expected: (given === undefined ? undefined : column.explain?.(given)) ?? column.expected,
          nearest: undefined,
          source: sourceOf(index, at),
        })
    }
    return Object.freeze(row)
  })
  return { rows: Object.freeze(rows), problems }
}

/** Resolves alternative spellings of the keys in one list's tables. */
class TableNames {
  readonly #path: string
  readonly #names: readonly string[]
  readonly #exact: ReadonlySet<string>
  readonly #bySpelling: ReadonlyMap<string, string>
  readonly #sourceOf: SourceOf
  readonly #problems: ConfigError[]

  constructor(path: string, names: readonly string[], sourceOf: SourceOf, problems: ConfigError[]) {
    this.#path = path
    this.#names = names
    this.#exact = new Set(names)
    this.#bySpelling = new Map(names.map((name) => [canonicalName(name), name]))
    this.#sourceOf = sourceOf
    this.#problems = problems
  }

  /** Maps canonical names to their spelling in `table`. Undefined in the common case that all are canonical. */
  writtenIn(table: Readonly<Record<string, unknown>>, index: number): ReadonlyMap<string, string> | undefined {
    const keys = Object.keys(table)
    if (keys.every((key) => this.#exact.has(key))) return undefined
    const written = new Map<string, string>()
    for (const key of keys) {
      const known = this.#exact.has(key) ? key : this.#bySpelling.get(canonicalName(key))
      if (known !== undefined && !written.has(known)) {
        written.set(known, key)
        continue
      }
      const place = { path: `${rowPath(this.#path, index)}.${known ?? key}`, value: known === undefined ? undefined : HIDDEN }
      const expected = known === undefined ? undefined : 'one value: the key is there in another spelling, too'
      const suggestion = known === undefined && this.#problems.length < SUGGESTIONS_MAX ? nearest(key, this.#names) : undefined
      this.#problems.push({ ...place, expected, nearest: suggestion, source: this.#sourceOf(index, key) })
    }
    return written
  }
}
