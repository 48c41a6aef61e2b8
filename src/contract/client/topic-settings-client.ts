// SPDX-License-Identifier: Apache-2.0
// Topic settings stored in the cluster and editable at run time. They take precedence over [[topic]] tables in the file.
import type { TopicRow } from '#base/config/topic-table'

/** A [[topic]] table in file syntax: `{ filter: 'a/#', storage: 'segment', max_age: '1h' }`. */
export interface TopicTable {
  readonly filter?: unknown
  readonly [key: string]: unknown
}

export interface TopicEntry {
  /** 1 to 128 letters, digits, '.', '_' or '-'. */
  readonly name: string
  /** Integer priority. Only the first matching entry applies: lowest order first, then by name. */
  readonly order: number
  readonly table: TopicTable
}

export const TOPIC_ENTRIES_MAX = 1000

/** Returns an error, if any. `earlier` are the entries that take precedence over the table. */
export type TopicValidator = (table: TopicRow, earlier: readonly TopicRow[]) => string | undefined

export interface TopicSettingsClient {
  /** Makes `set` reject any table for which `validate` returns an error. */
  validateWith(validate: TopicValidator): void
  /**
   * Adds or replaces an entry. Resolves once applied locally. Rejects with configInvalid listing all errors, with quotaExceeded, or
   * like MetaClient.
   */
  set(entry: TopicEntry): Promise<void>
  /** False if the name does not exist. */
  remove(name: string): Promise<boolean>
  /** In match order. */
  list(): Promise<readonly TopicEntry[]>
  /** Reports all entries in match order, now and after every change. Resolves after the first report. */
  watch(listener: (entries: readonly TopicEntry[]) => void): Promise<void>
}
