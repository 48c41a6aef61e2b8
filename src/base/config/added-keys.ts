// SPDX-License-Identifier: Apache-2.0
// Keys and values that the previous release lacks. It does not start with one, so storing one waits until the upgrade is finalized.
import type { Feature } from '../compatibility/table.ts'
import { formatSource, type Source } from './config-error.ts'
import type { Row } from './read-tables.ts'
import type { Setting } from './setting.ts'

/** `list[].key` is a key of a list's tables, and `key = VALUE` a new value of an existing key. */
export const ADDED_KEYS: Readonly<Record<string, Feature>> = {
  'engine.retention.unread': 'unreadSetting',
  'topic[].unread': 'unreadSetting',
  'tenant[].archives': 'tenantArchives',
  'tenant[].archivedBytes': 'tenantArchives',
  'security.denied_publish = "refuse"': 'refuseSetting',
}

export interface AddedKey {
  readonly path: string
  readonly feature: Feature
  readonly source: Source
}

/** The added keys that are set, even to their default. */
export const addedKeysIn = (settings: ReadonlyMap<string, Setting>): readonly AddedKey[] =>
  Object.entries(ADDED_KEYS).flatMap(([path, feature]) => {
    const [key = path, addedValue] = path.split(' = ')
    const [name = key, column] = key.split('[].')
    const { source, value } = settings.get(name) ?? {}
    if (source === undefined || source.kind === 'default') return []
    if (addedValue !== undefined && addedValue !== JSON.stringify(value)) return []
    return column === undefined || (value as readonly Row[]).some((row) => row[column] !== undefined) ? { path, feature, source } : []
  })

export const addedKeyRisks = (settings: ReadonlyMap<string, Setting>): readonly string[] =>
  addedKeysIn(settings).map(
    ({ path, source }) => `the node does not start until ${path} is removed from the configuration: ${formatSource(source)}`,
  )
