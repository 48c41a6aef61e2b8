// SPDX-License-Identifier: Apache-2.0
// Maps groups to roles in the cluster or in tenants, and picks the role that applies to a request (D-2963).
import type { OidcSettings } from '#base/config/section/oidc-schema'
import { qualifiedName } from '#base/tenant-name'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import { type Caller, type CredentialUse, hasRole, type Role } from '#contract/http/route'

export type RoleMappings = OidcSettings['roles']

export interface Grant {
  readonly role: Role
  /** Absent for an operator of the cluster. */
  readonly tenant?: string | undefined
}

export type SsoCaller = Caller & Grant

/** Local operators have no space in their names, so this is never the name of one. */
export const callerNameOf = (name: string): string => `sso ${name}`

/** The first matching mapping decides between the cluster and tenants. In each tenant, its own first match applies. */
export function grantsOf(mappings: RoleMappings, groups: readonly string[]): readonly Grant[] {
  const own = new Set(groups)
  const byTenant = new Map<string, Grant>()
  for (const { role, tenant } of mappings.filter(({ group }) => own.has(group))) {
    if (tenant === undefined && byTenant.size === 0) return [{ role }]
    if (tenant !== undefined && !byTenant.has(tenant)) byTenant.set(tenant, { role, tenant })
  }
  return [...byTenant.values()]
}

/** Whether `grants` permit everything that `others` permit. */
export function covers(grants: readonly Grant[], others: readonly Grant[]): boolean {
  const roles = new Map(grants.map(({ tenant, role }) => [tenant, role]))
  return others.every((other) => {
    const role = roles.get(other.tenant) ?? roles.get(undefined)
    return role !== undefined && hasRole(role, other.role)
  })
}

export interface Grantee {
  readonly name: string
  readonly grants: readonly Grant[]
  /** For requests that name no tenant. Undefined for an operator of the cluster, and once that tenant is deleted. */
  readonly defaultTenant: string | undefined
}

/**
 * Undefined if the request has no active tenant to act in. A request for a foreign tenant gets the caller of the default tenant, whom
 * the route then refuses like any operator of another tenant.
 */
export function ssoCaller(
  { name, grants, defaultTenant }: Grantee,
  address: string,
  use: CredentialUse,
  directory: Pick<TenantDirectory, 'named'>,
): SsoCaller | undefined {
  const ofCluster = grants.find(({ tenant }) => tenant === undefined)
  if (ofCluster !== undefined) return { name: callerNameOf(name), role: ofCluster.role, address, login: 'sso' }
  const isUsable = (tenant: string): boolean => use.worksWhileSuspended === true || directory.named(tenant)?.state === 'active'
  const tenants = grants.flatMap(({ tenant, role }) => (tenant !== undefined && isUsable(tenant) ? { name: tenant, role } : []))
  const named = (wanted: string | undefined) => tenants.find((tenant) => tenant.name === wanted)
  const chosen = named(use.tenant) ?? named(defaultTenant) ?? (use.acceptsAnyTenant === true ? tenants[0] : undefined)
  if (chosen === undefined) return undefined
  return { name: callerNameOf(qualifiedName(chosen.name, name)), role: chosen.role, address, login: 'sso', tenant: chosen.name, tenants }
}
