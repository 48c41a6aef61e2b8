// SPDX-License-Identifier: Apache-2.0
// Merges some keys into stored topic settings, so that their topics keep every other setting.

import { canonicalName } from '#base/config/text/normalize'
import { type TopicRow, topicTableOf } from '#base/config/topic-table'
import { covers, filterLevels } from '#base/filter-relation'
import { isValidFilter } from '#base/topic-filter'
import { inMatchOrder, type TopicEntry, type TopicTable } from '#contract/client/topic-settings-client'
import type { SettingKey } from '#contract/topic/limit'
import { KEY_GROUPS, type ResolvedTopic } from '#contract/topic/topic-policy'

export interface EntryUpdate {
  readonly name: string
  readonly order?: number | undefined
  /** Null removes a key. */
  readonly settings: TopicTable
}

export interface UpdateContext {
  readonly entries: readonly TopicEntry[]
  /** The settings of a filter if `entries` were the only stored ones. */
  readonly resolve: (entries: readonly TopicEntry[], filter: string) => ResolvedTopic
}

/** The result is not validated. */
export function updatedEntry({ name, order, settings }: EntryUpdate, { entries, resolve }: UpdateContext): TopicEntry {
  const existing = entries.find((entry) => entry.name === name)
  const others = entries.filter((entry) => entry !== existing)
  const base = existing?.table ?? { inherit: true }
  const table = merged(base, settings)
  const filter = valueIn(table, 'filter')
  if (typeof filter !== 'string' || !isValidFilter(filter)) return { name, order: order ?? 0, table }
  const entry = { name, order: order ?? existing?.order ?? orderBeforeWider(name, filter, others), table }
  if (String(valueIn(table, 'inherit')) !== 'true') return entry
  const later = others.filter((other) => inMatchOrder(entry, other) < 0)
  const inherited = resolve(later, filter)
  // Setting one key of a group ends the inheritance of the others.
  const sets = (given: TopicTable, group: readonly SettingKey[]): boolean => group.some((key) => valueIn(given, key) !== undefined)
  const keys = KEY_GROUPS.filter((group) => sets(table, group) && !sets(base, group)).flat()
  const kept: Partial<TopicRow> = Object.fromEntries(keys.map((key) => [key, inherited.own(key)]))
  return { ...entry, table: merged({ ...base, ...topicTableOf(kept) }, settings) }
}

/** Accepts every spelling of a key that a file accepts. */
export const valueIn = (table: TopicTable, key: string): unknown =>
  Object.entries(table).find(([written]) => canonicalName(written) === canonicalName(key))?.[1]

const merged = (table: TopicTable, changes: TopicTable): TopicTable =>
  Object.fromEntries([
    ...Object.entries(table).filter(([key]) => valueIn(changes, key) === undefined),
    ...Object.entries(changes).filter(([, value]) => value !== null),
  ])

/** The default order, unless an entry that covers the filter would then come first. */
function orderBeforeWider(name: string, filter: string, others: readonly TopicEntry[]): number {
  const wider = others.find(({ table }) => covers(filterLevels(String(valueIn(table, 'filter'))), filterLevels(filter)))
  return wider !== undefined && inMatchOrder(wider, { name, order: 0 }) < 0 ? wider.order - 1 : 0
}
