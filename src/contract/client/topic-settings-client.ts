// SPDX-License-Identifier: Apache-2.0
// Topic settings stored in the cluster and editable at run time. They take precedence over [[topic]] tables in the file.
import { KV_LIMITS } from './kv-client.ts'

/** A [[topic]] table in file syntax: `{ filter: 'a/#', storage: 'segment', max_age: '1h' }`. */
export interface TopicTable {
  readonly filter?: unknown
  readonly [key: string]: unknown
}

export interface TopicEntry {
  /** 1 to 128 letters, digits, '.', '_' or '-'. */
  readonly name: string
  /** Integer priority. Entries are matched lowest order first, then by name. */
  readonly order: number
  readonly table: TopicTable
}

/** Undefined stands for no entry. */
export interface EntryReplacement {
  readonly name: string
  readonly previous?: TopicEntry | undefined
  readonly entry?: TopicEntry | undefined
}

/** Each takes a compare and a write in the transaction. */
export const REPLACEMENTS_MAX = KV_LIMITS.transactionPartsMax / 2
export const TOPIC_ENTRIES_MAX = 1000
export const TOPIC_ENTRY_NAME_LENGTH_MAX = 128

export const inMatchOrder = (a: Omit<TopicEntry, 'table'>, b: Omit<TopicEntry, 'table'>): number =>
  a.order - b.order || (a.name < b.name ? -1 : 1)

/** The entries with that of `name` replaced, or removed if `entry` is undefined. */
export const withEntry = (entries: readonly TopicEntry[], name: string, entry: TopicEntry | undefined): readonly TopicEntry[] =>
  [...entries.filter((other) => other.name !== name), ...(entry === undefined ? [] : [entry])].sort(inMatchOrder)

export interface TopicSettingsClient {
  /** Throws configInvalid listing all errors, or quotaExceeded, unless `entry` can be stored beside the others of `entries`. */
  check(entry: TopicEntry, entries: readonly TopicEntry[]): void
  /**
   * Stores up to REPLACEMENTS_MAX checked entries at once. Resolves once applied locally, or with false if a stored entry is no longer `previous`.
   * Rejects like MetaClient.
   */
  replace(replacements: readonly EntryReplacement[]): Promise<boolean>
  /** In match order. */
  list(): Promise<readonly TopicEntry[]>
  /** Reports all entries in match order, now and after every change. Resolves after the first report. */
  watch(listener: (entries: readonly TopicEntry[]) => void): Promise<void>
}
