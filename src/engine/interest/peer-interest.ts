// SPDX-License-Identifier: Apache-2.0
// The topic filters of another node, by tenant.
import type { Clock } from '#base/port/clock'
import type { TenantId } from '#contract/record/tenant'
import { unqualified } from '../log/tenant-name.ts'
import { HashedInterest } from './hashed-interest.ts'

export class PeerInterest {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #byTenant = new Map<TenantId, HashedInterest>()

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** Undefined for a tenant without filters. */
  of(tenant: TenantId): HashedInterest | undefined {
    return this.#byTenant.get(tenant)
  }

  /** Takes qualified filters. The peer may repeat a filter, or drop one that it never sent. */
  change(kind: 'adds' | 'drops', filters: readonly string[]): void {
    for (const { tenant, name: filter } of filters.map(unqualified)) {
      const interest = this.#byTenant.get(tenant) ?? new HashedInterest(this.#clock)
      if (kind === 'drops') interest.remove(filter)
      else if (!interest.has(filter)) interest.add(filter)
      if (interest.size === 0) this.#byTenant.delete(tenant)
      else this.#byTenant.set(tenant, interest)
    }
  }
}
