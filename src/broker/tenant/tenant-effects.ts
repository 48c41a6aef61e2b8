// SPDX-License-Identifier: Apache-2.0
// What new settings do to a tenant's messages, and to the archives and hosts that it can reach.

import { formatSize } from '#base/config/text/size'
import type { ConfigChange } from '#contract/change/config-change'
import type { Effect } from '#contract/change/effect'
import type { Tenant, TenantDirectory, TenantSettings } from '#contract/client/tenant-directory'
import { lossOf, widening } from '#contract/http/preview'
import { isGranted } from './archive-grants.ts'
import { settingsOfRow } from './tenant-settings.ts'

/** `tenant` is undefined for a new tenant. `storedBytes` resolves with undefined if the tenant's size is unknown. */
export async function settingsEffects(
  name: string,
  tenant: Tenant | undefined,
  after: TenantSettings,
  storedBytes: () => Promise<number | undefined>,
): Promise<readonly Effect[]> {
  const before = tenant?.settings
  const effects: Effect[] = []
  const limit = dropLimitOf(after)
  if (before !== undefined && limit < dropLimitOf(before)) {
    const bytes = ((await storedBytes()) ?? 0) - limit
    const message = `the oldest messages of tenant '${name}' are deleted, consumed or not, whenever it stores over ${formatSize(limit)}`
    effects.push(...lossOf('data-loss', message, bytes > 0 ? { bytes } : undefined))
  }
  if (after.onFull !== undefined && after.storedBytes === undefined)
    effects.push({ kind: 'no-effect', message: `on_full has no effect, because tenant '${name}' has no stored_bytes` })
  effects.push(...switchEffects(name, tenant, after), ...archiveEffects(name, before ?? {}, after))
  const known = new Set(before?.connectorHosts)
  const hosts = after.connectorHosts?.filter((host) => !known.has(host)) ?? []
  if (hosts.length > 0) effects.push(...widening(`the connectors and links of tenant '${name}' may reach ${hosts.join(', ')}`))
  return effects
}

function archiveEffects(name: string, before: TenantSettings, after: TenantSettings): readonly Effect[] {
  const effects: Effect[] = []
  const stop = 'messages that wait for an archive stay on disk, and external messages are refused'
  const granted = after.archives?.filter((archive) => !isGranted(before, archive)) ?? []
  const revoked = before.archives?.filter((archive) => !isGranted(after, archive)) ?? []
  if (granted.length > 0) effects.push(...widening(`tenant '${name}' may write to the archives ${granted.join(', ')}`))
  if (revoked.length > 0) {
    const message = `tenant '${name}' may only read the archives ${revoked.join(', ')}; while its topic settings or queue policies name them, ${stop}`
    effects.push({ kind: 'archiving-ends', message })
  }
  if (after.archivedBytes === undefined || after.archivedBytes === before.archivedBytes) return effects
  if (!after.archives?.length)
    return [...effects, { kind: 'no-effect', message: `archived_bytes has no effect, because tenant '${name}' has no archives` }]
  const disk = after.storedBytes === undefined ? '; without stored_bytes, the tenant can then fill the disks' : ''
  return [...effects, { kind: 'notice', message: `once tenant '${name}' has archived ${formatSize(after.archivedBytes)}, ${stop}${disk}` }]
}

function switchEffects(name: string, tenant: Tenant | undefined, after: TenantSettings): readonly Effect[] {
  if (after.storedBytes === undefined)
    return after.exactMaxBytes === true
      ? [{ kind: 'no-effect', message: `exact_max_bytes has no effect, because tenant '${name}' has no stored_bytes` }]
      : []
  if (tenant?.isUsed !== true) return []
  const lossIfEnabled = (key: 'exactMaxBytes' | 'countAllBytes', loss: string): readonly Effect[] =>
    after[key] !== false && tenant.settings[key] === false ? lossOf('data-loss', `in tenant '${name}', ${loss}`) : []
  return [
    ...lossIfEnabled('exactMaxBytes', 'independent topics lose what exceeds their max_bytes from 90 % of stored_bytes on'),
    ...(after.onFull === 'drop-oldest' ? lossIfEnabled('countAllBytes', 'the newly counted bytes displace the oldest messages') : []),
  ]
}

/** The effects of new [[tenant]] tables. A removed table changes nothing. */
export async function tableEffects(tenants: TenantDirectory, { after, paths }: ConfigChange): Promise<readonly Effect[]> {
  const rows = paths.includes('tenant') ? after.tenant : []
  const effects = rows.map((row) => settingsEffects(row.name, tenants.named(row.name), settingsOfRow(row), async () => undefined))
  return (await Promise.all(effects)).flat()
}

const dropLimitOf = ({ onFull, storedBytes }: TenantSettings): number =>
  (onFull === 'drop-oldest' ? storedBytes : undefined) ?? Number.POSITIVE_INFINITY
