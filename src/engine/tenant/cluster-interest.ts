// SPDX-License-Identifier: Apache-2.0
// The filters for which one tenant's view asks the other nodes to forward or feed messages.
import type { LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import { qualified } from '../log/tenant-name.ts'

type Cluster = Pick<EngineCluster, 'forwarding' | 'subscribed' | 'findSilent'>

export interface Registration {
  /** The logs that may match, including any discovered while catching up. */
  readonly logs: readonly LogId[]
  /** The logs that did not answer. Absent for none. */
  readonly silent?: ReadonlySet<LogId>
}

export class ClusterInterest {
  readonly #tenant: TenantId
  readonly #cluster: Cluster
  #isClosed = false

  constructor(tenant: TenantId, cluster: Cluster) {
    this.#tenant = tenant
    this.#cluster = cluster
  }

  /** Registers a filter until `remove`, or not at all on failure. `matching` returns the logs that are currently known to match. */
  async register(filter: string, matching: () => readonly LogId[]): Promise<Registration> {
    const cluster = this.#cluster
    const known = new Set(matching())
    cluster.forwarding.filters.add(qualified(this.#tenant, filter))
    try {
      let silent = await cluster.subscribed([...known])
      const later = matching().filter((log) => !known.has(log))
      if (later.length > 0) silent = [...silent, ...(await cluster.findSilent(later))]
      return { logs: matching(), ...(silent.length > 0 && { silent: new Set(silent) }) }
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
