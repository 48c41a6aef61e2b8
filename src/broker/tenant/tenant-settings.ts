// SPDX-License-Identifier: Apache-2.0
// Converts a tenant's settings from and to the keys of a [[tenant]] table, which the admin API uses too.

import { formatConfigError } from '#base/config/config-error'
import { readTables } from '#base/config/read-tables'
import { type Config, SCHEMA, snakeCase } from '#base/config/schema'
import { canonicalName } from '#base/config/text/normalize'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { TenantSettings } from '#contract/client/tenant-directory'

export type SettingsTable = Readonly<Record<string, unknown>>

export const tableOfSettings = (settings: TenantSettings): SettingsTable =>
  Object.fromEntries(Object.entries(settings).map(([key, value]) => [snakeCase(key), value]))

export const settingsOfRow = ({ name: _, ...settings }: Config['tenant'][number]): TenantSettings => settings

/** Applies `changes`, in which null removes a key. Throws configInvalid, naming each key that is not accepted. */
export function changeSettings(name: string, current: TenantSettings, changes: SettingsTable): TenantSettings {
  const changed = new Set(Object.keys(changes).map(canonicalName))
  const known = new Set(Object.keys(SCHEMA.entries.tenant.columns).map((key) => canonicalName(snakeCase(key))))
  if (changed.has('name')) throw new PlatformError(ERROR_CODES.configInvalid, 'name: a tenant cannot be renamed')
  const kept = Object.entries(tableOfSettings(current)).filter(([key]) => !changed.has(canonicalName(key)))
  // An unknown key is reported even if it is to be removed.
  const given = Object.entries(changes).filter(([key, value]) => value !== null || !known.has(canonicalName(key)))
  const table = { name, ...Object.fromEntries([...kept, ...given]) }
  const { rows, problems } = readTables('tenant', SCHEMA.entries.tenant, [table], () => ({ kind: 'stored', name: `tenant '${name}'` }))
  if (problems.length === 0) return settingsOfRow(rows[0] as Config['tenant'][number])
  const lines = problems.map((problem) => formatConfigError({ ...problem, path: problem.path.replace(/^tenant\[0\]\./, '') }))
  throw new PlatformError(ERROR_CODES.configInvalid, lines.join('; '))
}
