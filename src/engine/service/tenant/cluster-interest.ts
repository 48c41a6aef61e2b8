// SPDX-License-Identifier: Apache-2.0
// The filters for which one tenant's view asks the other nodes to forward or feed messages.
import type { LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { EngineCluster } from '../../cluster/engine-cluster.ts'
import { qualified } from '../../log/tenant-name.ts'

type Cluster = Pick<EngineCluster, 'forwarding' | 'subscribed' | 'catchUp'>

export class ClusterInterest {
  readonly #tenant: TenantId
  readonly #cluster: Cluster
  #isClosed = false

  constructor(tenant: TenantId, cluster: Cluster) {
    this.#tenant = tenant
    this.#cluster = cluster
  }

  /**
   * Registers a filter until `remove`, or not at all on failure. Resolves with the logs that may match, including any discovered while
   * catching up. `matching` returns the currently known ones.
   */
  async register(filter: string, matching: () => readonly LogId[]): Promise<readonly LogId[]> {
    const cluster = this.#cluster
    const known = new Set(matching())
    cluster.forwarding.filters.add(qualified(this.#tenant, filter))
    try {
      await cluster.subscribed([...known])
      const later = matching().filter((log) => !known.has(log))
      if (later.length > 0) await cluster.catchUp(later)
      return matching()
    } catch (error) {
      this.remove(filter)
      throw error
    }
  }

  /** Does nothing after `close`, when the filter may be that of the tenant's next view. */
  remove(filter: string): void {
    if (!this.#isClosed) this.#cluster.forwarding.filters.drop(qualified(this.#tenant, filter))
  }

  /** Not for the default tenant. */
  close(): void {
    this.#isClosed = true
    this.#cluster.forwarding.filters.dropAll(qualified(this.#tenant, ''))
  }
}
