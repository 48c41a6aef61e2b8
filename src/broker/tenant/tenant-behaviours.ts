// SPDX-License-Identifier: Apache-2.0
// The former behaviours of the tenants that release 0.2.0 created. Each is adopted by setting one key of the tenant.
import type { ListedBehaviour } from '#base/compatibility/listed-behaviours'
import { snakeCase } from '#base/config/schema'
import type { KeptBehaviour } from '#contract/change/kept-behaviour'
import type { Tenant, TenantSettings } from '#contract/client/tenant-directory'
import { type QuotaPreview, settingsEffects } from './tenant-effects.ts'
import { noSuchTenant, type TenantTable } from './tenant-table.ts'

interface Switch {
  readonly behaviour: ListedBehaviour
  readonly key: 'keepUnread' | 'countAllBytes' | 'exactMaxBytes'
  /** Whether the key makes a difference with these quotas. */
  readonly matters: (settings: TenantSettings) => boolean
}

const hasByteQuota = ({ storedBytes, byteRate, deliveryByteRate }: TenantSettings): boolean =>
  (storedBytes ?? byteRate ?? deliveryByteRate) !== undefined

const SWITCHES: readonly Switch[] = [
  {
    behaviour: 'tenantsLoseUnread',
    key: 'keepUnread',
    matters: ({ storedBytes, onFull }) => storedBytes !== undefined && onFull !== 'drop-oldest',
  },
  { behaviour: 'tenantsCountSomeBytes', key: 'countAllBytes', matters: hasByteQuota },
  { behaviour: 'tenantsDeleteWholeFiles', key: 'exactMaxBytes', matters: ({ storedBytes }) => storedBytes !== undefined },
]

export interface TenantBehaviourDeps {
  readonly table: Pick<TenantTable, 'all' | 'set'>
  readonly isInFile: (name: string) => boolean
  readonly previewQuota: QuotaPreview
}

export function tenantBehaviours(deps: TenantBehaviourDeps): readonly KeptBehaviour[] {
  const upgraded = [...deps.table.all()].filter(({ state, hasCurrentDefaults }) => state !== 'deleting' && hasCurrentDefaults !== true)
  return SWITCHES.flatMap((one) =>
    upgraded.filter(({ settings }) => settings[one.key] === undefined && one.matters(settings)).map((tenant) => keptBy(deps, tenant, one)),
  )
}

function keptBy({ table, isInFile, previewQuota }: TenantBehaviourDeps, tenant: Tenant, { behaviour, key }: Switch): KeptBehaviour {
  const { name } = tenant
  if (isInFile(name))
    return {
      behaviour,
      objects: [`tenant '${name}' of the configuration file`],
      step: `Set ${snakeCase(key)} = true in the [[tenant]] tables of the configuration file, and reload`,
    }
  const adopted = (settings: TenantSettings | undefined): TenantSettings => {
    if (settings === undefined) throw noSuchTenant(name)
    return { ...settings, [key]: settings[key] ?? true }
  }
  return {
    behaviour,
    objects: [`tenant '${name}'`],
    effects: () => settingsEffects(name, tenant, adopted(tenant.settings), previewQuota, async () => undefined),
    adopt: async () => void (await table.set(name, adopted)),
  }
}
