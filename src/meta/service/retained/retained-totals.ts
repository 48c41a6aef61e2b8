// SPDX-License-Identifier: Apache-2.0
// The count and size of a tenant's retained messages. Those of `default` are counters of the groups, the others are in their indexes.
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { DataIndexes } from '../duty/data-indexes.ts'

export class RetainedTotals {
  readonly #indexes: DataIndexes
  readonly #tenant: TenantId

  constructor(indexes: DataIndexes, tenant: TenantId) {
    this.#indexes = indexes
    this.#tenant = tenant
  }

  /** Includes expired messages that are not collected yet. */
  count(): number {
    return this.#sum('retainedCount')
  }

  /** The stored size, including headers and overhead. */
  bytes(): number {
    return this.#sum('retainedBytes')
  }

  /** Fetches the totals of remote groups. Undefined if all groups are local. */
  refresh(): Promise<unknown> | undefined {
    const remote = this.#indexes.groups.filter(({ client }) => client.isRemote)
    if (remote.length === 0) return undefined
    return Promise.allSettled(remote.map((group) => (this.#tenant === DEFAULT_TENANT ? group.client.loadCounters() : group.catchUp())))
  }

  #sum(figure: 'retainedCount' | 'retainedBytes'): number {
    let sum = 0
    for (const group of this.#indexes.groups)
      sum += (this.#tenant === DEFAULT_TENANT ? group.client.stateCounters : group.summaryOf(this.#tenant))[figure]
    return sum
  }
}

/** The number of retained messages of all tenants. */
export function countAllRetained({ groups }: DataIndexes): number {
  let count = 0
  for (const { client, summaries } of groups) {
    count += client.stateCounters.retainedCount
    for (const { retainedCount } of summaries) count += retainedCount
  }
  return count
}
