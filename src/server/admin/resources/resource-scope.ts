// SPDX-License-Identifier: Apache-2.0
// The part of the cluster that a resource file describes: everything, or one tenant. It finds each tenant's bindings through its routes.
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import { type ApiRoute, type Caller, routeName } from '#contract/http/route'
import { DEFAULT_TENANT, DEFAULT_TENANT_NAME, type TenantId } from '#contract/record/tenant'
import type { BoundResource } from '#contract/resource/binding'
import type { Resource } from '#contract/resource/resource'
import { originOf } from '#contract/resource/resource-routes'
import { RESOURCES } from '#contract/resource/resources'
import { type TenantRoutes, untilStopped } from '../tenant-selector.ts'

export interface ScopeDeps {
  /** Of `default`, and of the cluster. */
  readonly routes: readonly ApiRoute[]
  readonly tenants: TenantDirectory & { upToDate(): Promise<void> }
  readonly openTenant: (name: string) => Promise<TenantRoutes>
}

/** A resource in one tenant. The cluster's own resources count as those of `default`. */
export interface Collection extends BoundResource {
  readonly tenant: string
  /** Rejects if the tenant stops first. */
  readonly run: <T>(work: () => Promise<T>) => Promise<T>
}

export const isPerTenant = ({ tenancy }: Resource): boolean => tenancy === 'per-tenant'

export class ResourceScope {
  readonly caller: Caller
  /** Undefined for the whole cluster. */
  readonly tenant: string | undefined
  readonly resources: readonly Resource[]
  readonly #deps: ScopeDeps

  constructor(deps: ScopeDeps, caller: Caller, tenant: string | undefined) {
    this.#deps = deps
    this.caller = caller
    this.tenant = tenant
    this.resources = tenant === undefined ? RESOURCES : RESOURCES.filter(isPerTenant)
  }

  /** The tenant of the entries that name none. */
  get home(): string {
    return this.tenant ?? DEFAULT_TENANT_NAME
  }

  /** The tenants that can have items, in the order of a file. Opening an unused one would start it on every node. */
  usedTenants(): readonly string[] {
    if (this.tenant !== undefined) return [this.tenant]
    const used = [...this.#deps.tenants.all()].filter(({ isUsed, state }) => isUsed && state !== 'deleting')
    return [DEFAULT_TENANT_NAME, ...used.map(({ name }) => name).sort()]
  }

  stateOf(tenant: string): 'active' | 'suspended' | 'missing' {
    const state = tenant === DEFAULT_TENANT_NAME ? 'active' : this.#deps.tenants.named(tenant)?.state
    return state === 'active' || state === 'suspended' ? state : 'missing'
  }

  idOf(tenant: string): TenantId | undefined {
    return tenant === DEFAULT_TENANT_NAME ? DEFAULT_TENANT : this.#deps.tenants.named(tenant)?.id
  }

  /** Whether the resource exists in the tenant. */
  has(resource: Resource, tenant: string): boolean {
    return tenant === DEFAULT_TENANT_NAME || isPerTenant(resource)
  }

  async open(resource: Resource, tenant: string): Promise<Collection> {
    const route = this.#deps.routes.find((one) => originOf(one)?.resource === resource)
    const bound = originOf(route)
    if (route === undefined || bound === undefined)
      throw new PlatformError(ERROR_CODES.notReady, `this node does not serve ${resource.name}`)
    if (tenant === DEFAULT_TENANT_NAME) return { ...bound, tenant, run: (work) => work() }
    const instance = await this.#deps.openTenant(tenant)
    const own = must(originOf(instance.routes.get(routeName(route))), 'every instance has the per-tenant routes')
    return { ...own, tenant, run: (work) => untilStopped(instance, work()) }
  }
}
