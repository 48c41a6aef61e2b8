// SPDX-License-Identifier: Apache-2.0
// State that a restore collects for each tenant, and the tenant of each log.
import type { KvPair } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { unqualified } from '#engine'
import { cataloguedLogOf, tenantOfItem } from '#meta'

type Ends = ReadonlyMap<LogId, Position>

export class PerTenant<State> {
  readonly #create: (tenant: TenantId) => State
  readonly #states = new Map<TenantId, State>()
  readonly #tenantOfLog = new Map<LogId, TenantId>()

  constructor(create: (tenant: TenantId) => State) {
    this.#create = create
    this.#of(DEFAULT_TENANT)
  }

  /** Called with every pair of the old cluster. Returns the state of the pair's tenant. */
  take(pair: KvPair): State {
    const log = cataloguedLogOf(pair)
    if (log === undefined) return this.#of(tenantOfItem(pair))
    const { tenant } = unqualified(log.topic)
    this.#tenantOfLog.set(log.id, tenant)
    return this.#of(tenant)
  }

  /** Each tenant with its state and the ends of its own logs. */
  split(ends: Ends): readonly (readonly [TenantId, State, Ends])[] {
    const own = new Map([...this.#states.keys()].map((tenant) => [tenant, new Map<LogId, Position>()]))
    for (const [log, end] of ends) own.get(this.#tenantOfLog.get(log) ?? DEFAULT_TENANT)?.set(log, end)
    return [...own].map(([tenant, ownEnds]) => [tenant, this.#of(tenant), ownEnds])
  }

  #of(tenant: TenantId): State {
    const state = this.#states.get(tenant) ?? this.#create(tenant)
    this.#states.set(tenant, state)
    return state
  }
}
