// SPDX-License-Identifier: Apache-2.0
// Converts a tenant's settings from and to the keys of a [[tenant]] table, which the admin API uses too.

import type { Compatibility } from '#base/compatibility/compatibility'
import { type RollbackRisk, riskWithout } from '#base/compatibility/rollback-risk'
import { formatConfigError } from '#base/config/config-error'
import { type AddedValue, readTables, type TablesResult } from '#base/config/read-tables'
import { type Config, SCHEMA, snakeCase } from '#base/config/schema'
import { canonicalName } from '#base/config/text/normalize'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { TenantSettings } from '#contract/client/tenant-directory'

export type SettingsTable = Readonly<Record<string, unknown>>

export const tableOfSettings = (settings: TenantSettings): SettingsTable =>
  Object.fromEntries(Object.entries(settings).map(([key, value]) => [snakeCase(key), value]))

export const settingsOfRow = ({ name: _, ...settings }: Config['tenant'][number]): TenantSettings => settings

const readTable = (name: string, table: SettingsTable): TablesResult =>
  readTables('tenant', SCHEMA.entries.tenant, [{ name, ...table }], () => ({ kind: 'stored', name: `tenant '${name}'` }))

/** Applies `changes`, in which null removes a key. Throws configInvalid, naming each key that is not accepted. */
export function changeSettings(name: string, current: TenantSettings, changes: SettingsTable): TenantSettings {
  const changed = new Set(Object.keys(changes).map(canonicalName))
  const known = new Set(Object.keys(SCHEMA.entries.tenant.columns).map((key) => canonicalName(snakeCase(key))))
  if (changed.has('name')) throw new PlatformError(ERROR_CODES.configInvalid, 'name: a tenant cannot be renamed')
  const kept = Object.entries(tableOfSettings(current)).filter(([key]) => !changed.has(canonicalName(key)))
  // An unknown key is reported even if it is to be removed.
  const given = Object.entries(changes).filter(([key, value]) => value !== null || !known.has(canonicalName(key)))
  const { rows, problems } = readTable(name, Object.fromEntries([...kept, ...given]))
  if (problems.length === 0) return settingsOfRow(rows[0] as Config['tenant'][number])
  const lines = problems.map((problem) => formatConfigError({ ...problem, path: problem.path.replace(/^tenant\[0\]\./, '') }))
  throw new PlatformError(ERROR_CODES.configInvalid, lines.join('; '))
}

const addedValuesOf = (name: string, settings: TenantSettings): readonly AddedValue[] =>
  readTable(name, tableOfSettings(settings)).addedValues

/** Throws conflict if a change introduces a value too soon. One that is stored already blocks nothing. */
export function requireKnownValues(compatibility: Compatibility, name: string, before: TenantSettings, after: TenantSettings): void {
  const existing = addedValuesOf(name, before)
  for (const { feature, key, text } of addedValuesOf(name, after))
    if (!existing.some((value) => value.key === key && value.text === text)) compatibility.require(feature, `${text} in ${key}`)
}

export const settingsRisks = (name: string, settings: TenantSettings): readonly RollbackRisk[] => [
  ...addedValuesOf(name, settings).map(({ feature, key, text }) =>
    riskWithout(feature, `${text} in ${key} would be ignored, and other changes to the tenant refused until it is removed`),
  ),
  ...(['countAllBytes', 'exactMaxBytes'] as const)
    .filter((key) => settings[key] === true)
    .map((key) => riskWithout('tenantByteOptions', `${snakeCase(key)} would be ignored`)),
]
