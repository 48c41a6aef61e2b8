// SPDX-License-Identifier: Apache-2.0
// Gives the tenants' views the filters that this node and the other engines refuse. One short disk is enough, because it would otherwise
// stop every publisher on its node, and cost its logs a replica. A node that is down keeps its announcement, which then does not count.
import { poll } from '#base/async/poller'
import { groupBy } from '#base/collection/group-by'
import type { Clock, Timer } from '#base/port/clock'
import type { RefusedFilter } from '#contract/client/cluster/disk-pressure'
import type { TenantId } from '#contract/record/tenant'
import type { TenantRefusals } from '../unread/refused-topics.ts'

const LIVENESS_CHECK_MS = 1_000

export interface RefusalDeps {
  readonly clock: Clock
  readonly own: () => readonly RefusedFilter[]
  /** The other nodes that refuse anything. */
  readonly peers: () => readonly { readonly refused: readonly RefusedFilter[]; readonly isUp: boolean }[]
  readonly views: () => Iterable<{ readonly tenant: TenantId; readonly refusedTopics: TenantRefusals }>
}

export class RefusalTracker {
  readonly #deps: RefusalDeps
  #timer: Timer | undefined
  #isStopped = false

  constructor(deps: RefusalDeps) {
    this.#deps = deps
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  /** Call when an announcement has changed, or a view was opened. */
  update(): void {
    const { clock, own, views } = this.#deps
    const peers = this.#deps.peers()
    const byTenant = groupBy([...own(), ...peers.flatMap(({ refused, isUp }) => (isUp ? refused : []))], ({ tenant }) => tenant)
    for (const { tenant, refusedTopics } of views())
      if (refusedTopics.hasAny || byTenant.has(tenant)) refusedTopics.set(byTenant.get(tenant) ?? [])
    this.#timer?.cancel()
    if (peers.length > 0 && !this.#isStopped) this.#timer = poll(clock, LIVENESS_CHECK_MS, () => this.update())
  }
}
