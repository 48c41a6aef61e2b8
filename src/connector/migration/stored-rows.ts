// SPDX-License-Identifier: Apache-2.0
// Reads the stored JSON of connectors, tolerating any content. The migration works on the key-value store itself, because a cluster table
// is opened only once per tenant, and that of the connectors has no compare-and-set.
//
//   'table/' table '/' NAME        {"version": 1, "entry": …}
//   'table/' table '.'             the head, which every change of a versioned table rewrites
import { isJsonObject, parseJsonObject } from '#base/text/json'
import type { ConnectorTable } from '../definition/definition.ts'
import { CONNECTORS_TABLE } from '../run/connector-entries.ts'
import { HOLDS_TABLE } from '../run/hold/connector-holds.ts'
import { PROGRESS_PREFIX } from '../run/progress-store.ts'

export type Row = Readonly<Record<string, unknown>>

export const ENTRY_PREFIX = `table/${CONNECTORS_TABLE}/`
export const HOLD_PREFIX = `table/${HOLDS_TABLE}/`
export const HOLDS_HEAD = `table/${HOLDS_TABLE}.`

/** Undefined unless the value is a JSON object. */
export const rowOf = (value: Buffer | undefined): Row | undefined => value && parseJsonObject(value)

export const entryOf = (row: Row | undefined): Row | undefined =>
  row?.['version'] === 1 && isJsonObject(row['entry']) ? row['entry'] : undefined

/** Undefined for the entry of a connector of the configuration file, which says only whether it is paused. */
export function tableOf(row: Row | undefined): ConnectorTable | undefined {
  const table = entryOf(row)?.['table']
  return isJsonObject(table) ? table : undefined
}

export const lacksFlag = (progress: Row | undefined): boolean => progress !== undefined && progress['hasCurrentDefaults'] !== true

/** A connector that runs on every node has a progress record per node, and one without the flag decides for all. */
export function needsMigration(name: string, progress: ReadonlyMap<string, Buffer>): boolean {
  const key = PROGRESS_PREFIX + name
  if (progress.has(key)) return lacksFlag(rowOf(progress.get(key)))
  return [...progress].some(([other, value]) => other.startsWith(`${key}/`) && lacksFlag(rowOf(value)))
}
