// SPDX-License-Identifier: Apache-2.0
// Validates topic settings from the admin API with the same rules as a [[topic]] table.

import { conflictsInTopic } from './check/archive-check.ts'
import { type ConfigError, type Source, showValue } from './config-error.ts'
import type { Columns } from './key.ts'
import { readTables } from './read-tables.ts'
import { type Config, SCHEMA, snakeCase } from './schema.ts'
import { canonicalName } from './text/normalize.ts'

/** One table of [[topic]]: durations in milliseconds, sizes in bytes. */
export type TopicRow = Config['topic'][number]

export type TopicRowResult =
  | { readonly kind: 'read'; readonly row: TopicRow }
  | { readonly kind: 'refused'; readonly problems: readonly ConfigError[] }

/** `name` identifies the settings in error messages. */
export function readTopicTable(name: string, table: Readonly<Record<string, unknown>>): TopicRowResult {
  const source: Source = { kind: 'stored', name: `topic settings '${name}'` }
  const { rows, problems } = readTables('topic', SCHEMA.entries.topic, [table], () => source)
  if (problems.length > 0) return { kind: 'refused', problems: problems.map((problem) => ({ ...problem, path: keyOf(problem.path) })) }
  const row = rows[0] as TopicRow
  const conflicts = conflictsInTopic(row).map(({ path, expected }): ConfigError => {
    const written = Object.entries(table).find(([key]) => canonicalName(key) === canonicalName(path))?.[1]
    return { path, value: showValue(written), expected, nearest: undefined, source }
  })
  return conflicts.length > 0 ? { kind: 'refused', problems: conflicts } : { kind: 'read', row }
}

/** The inverse of `readTopicTable`. */
export function topicTableOf(row: Partial<TopicRow>): Readonly<Record<string, unknown>> {
  const cells = Object.entries<Columns[string]>(SCHEMA.entries.topic.columns).flatMap(([name, column]) => {
    const value: unknown = Reflect.get(row, name)
    // The TOML of these columns is JSON too.
    return value === undefined ? [] : [[snakeCase(name), JSON.parse(column.format(value))] as const]
  })
  return Object.fromEntries(cells)
}

/** Strips the list prefix, which is meaningless for a single table. */
const keyOf = (path: string): string => path.replace(/^topic\[0\]\./, '')
