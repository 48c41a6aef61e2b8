// SPDX-License-Identifier: Apache-2.0
// A tenant without `hasCurrentDefaults` has stored its messages with `count_all_bytes` and `exact_max_bytes` off, unless it set them. Both
// default to true, so the migration turns each off explicitly where it would delete messages.
import { type Config, snakeCase } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import type { FileEdit, StoredValues } from '#contract/change/file-edit'
import type { Tenant, TenantSettings } from '#contract/client/tenant-directory'
import { settingsOfRow } from './tenant-settings.ts'
import { readStoredTenants, type TenantTable } from './tenant-table.ts'

const CONCURRENT_WRITES = 64

interface DeletingKey {
  readonly key: 'countAllBytes' | 'exactMaxBytes'
  readonly applies: (settings: TenantSettings) => boolean
  /** Completes "the key now defaults to true, so …". */
  readonly loss: string
}

const DELETING_KEYS: readonly DeletingKey[] = [
  {
    key: 'countAllBytes',
    applies: ({ storedBytes, onFull }) => storedBytes !== undefined && onFull === 'drop-oldest',
    loss: 'retained, delayed, half and will messages and subscriptions would displace the oldest messages',
  },
  {
    key: 'exactMaxBytes',
    applies: ({ storedBytes }) => storedBytes !== undefined,
    loss: 'independent topics would lose what exceeds their max_bytes from 90 % of stored_bytes on',
  },
]

/** The keys whose default can delete messages under these settings. */
const unsetKeysOf = (settings: TenantSettings): readonly DeletingKey[] =>
  DELETING_KEYS.filter(({ key, applies }) => settings[key] === undefined && applies(settings))

/** A tenant that was never used has no messages to lose. */
const keysToTurnOff = ({ isUsed, settings }: Tenant): readonly DeletingKey[] => (isUsed ? unsetKeysOf(settings) : [])

/**
 * Migrates each tenant with one compare-and-set, so runs may be interrupted, repeated and concurrent. `table` must have started. Rejects
 * like a write to the metadata.
 */
export async function migrateTenants(table: TenantTable, logger: Logger): Promise<void> {
  await table.upToDate()
  const names = [...table.all()].filter(({ hasCurrentDefaults }) => hasCurrentDefaults !== true).map(({ name }) => name)
  for (let at = 0; at < names.length; at += CONCURRENT_WRITES)
    await Promise.all(names.slice(at, at + CONCURRENT_WRITES).map((name) => migrateTenant(table, logger, name)))
}

async function migrateTenant(table: TenantTable, logger: Logger, name: string): Promise<void> {
  for (let tenant = table.named(name); tenant !== undefined && tenant.hasCurrentDefaults !== true; tenant = table.named(name)) {
    const keys = keysToTurnOff(tenant).map(({ key }) => key)
    const settings = { ...tenant.settings, ...Object.fromEntries(keys.map((key) => [key, false])) }
    if (!(await table.replace({ ...tenant, hasCurrentDefaults: true, settings }))) continue
    const stored = keys.map((key) => `${snakeCase(key)} = false`).join(', ')
    if (stored === '') logger.log('info', 'migrated a tenant', { tenant: name })
    else logger.log('warn', 'migrated a tenant, and turned off the settings that would delete its messages', { tenant: name, stored })
    return
  }
}

/**
 * The lines that the [[tenant]] tables need, because a table replaces all stored settings of its tenant. A stored `false` needs its line
 * too, since another node may have migrated the tenant already. Ask only for a node that has yet to be upgraded: later, removing the line
 * is the operator's way to enable the key.
 */
export async function tenantFileEdits(config: Config, stored: StoredValues): Promise<readonly FileEdit[]> {
  const rows = config.tenant.filter((row) => unsetKeysOf(settingsOfRow(row)).length > 0)
  if (rows.length === 0) return []
  const tenants = await readStoredTenants(stored)
  return rows.flatMap((row) => {
    const tenant = tenants.get(row.name)
    if (tenant?.isUsed !== true) return []
    const enabled = unsetKeysOf(settingsOfRow(row)).filter(({ key }) => !(tenant.settings[key] ?? tenant.hasCurrentDefaults))
    return enabled.map(({ key, loss }): FileEdit => {
      const name = snakeCase(key)
      const remedy = `add the line "${name} = false" to keep those messages, or "${name} = true" to accept that`
      return { list: 'tenant', name: row.name, text: `${name} now defaults to true, so ${loss}; ${remedy}` }
    })
  })
}
