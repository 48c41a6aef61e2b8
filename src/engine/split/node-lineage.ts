// SPDX-License-Identifier: Apache-2.0
// What this node's readers and publishers know of splits. Live delivery is one more reader under the read-order rule: a child's batches
// wait until the node has delivered the parent up to the split.

import type { Clock } from '#base/port/clock'
import type {
  HandoverBoundaries,
  LogDescription,
  LogId,
  Position,
  ReaderPositions,
  StripeLineage,
  StripeOrigin,
} from '#contract/client/engine-client'
import { unreadAncestor } from '#contract/client/stripe-lineage'
import { qualifiedSet } from '../catalogue/dynamic-stripe.ts'
import type { ObtainStripe, StripeRoutes } from '../catalogue/stripe-routes.ts'
import type { TenantScope } from '../catalogue/tenant-scope.ts'
import { tenantOf } from '../log/tenant-name.ts'

const PAUSE_MS = 10

export interface LineageDeps {
  readonly routes: StripeRoutes
  /** Also describes a log that has only a provisional id. */
  readonly describe: (log: LogId) => LogDescription | undefined
  readonly obtain: ObtainStripe
  /** How far live delivery has got in a log. */
  readonly liveEnd: (log: LogId) => Position
}

export class NodeLineage {
  readonly #clock: Pick<Clock, 'after'>
  readonly #deps: LineageDeps
  readonly #live: ReaderPositions
  readonly #routeListeners = new Set<{ readonly scope: TenantScope; readonly listener: () => void }>()
  readonly #countListeners = new Set<() => void>()
  readonly #readerLists = new Set<() => Promise<readonly string[]>>()
  #reportedCount: number
  #pause: Promise<void> | undefined
  #isStopped = false

  constructor(clock: Pick<Clock, 'after'>, deps: LineageDeps) {
    this.#clock = clock
    this.#deps = deps
    this.#live = { position: deps.liveEnd, filters: () => [] }
    this.#reportedCount = deps.routes.count
  }

  get count(): number {
    return this.#deps.routes.count
  }

  originOf(log: LogId): StripeOrigin | undefined {
    const { origins } = this.#deps.routes
    return origins.size === 0 ? undefined : origins.get(log)
  }

  /** The log that now stores a topic which was routed to `log`. */
  successorOf(log: LogId, topic: string): LogId {
    const { routes, describe, obtain } = this.#deps
    const description = routes.isSplit ? describe(log) : undefined
    if (description === undefined || !routes.hasChildren(description.id)) return log
    const successor = routes.logOf(description.storage, qualifiedSet(tenantOf(description), description.set), topic, obtain)
    return successor === description.id ? log : successor
  }

  /** Whether a log's committed batches must not be delivered yet. */
  holdsLive(log: LogId): boolean {
    return unreadAncestor(this, log, this.#live) !== undefined
  }

  /** Never resolves after `stop`. */
  pause(): Promise<void> {
    this.#pause ??= new Promise((resolve) =>
      this.#clock.after(PAUSE_MS, () => {
        if (this.#isStopped) return
        this.#pause = undefined
        resolve()
      }),
    )
    return this.#pause
  }

  /** The lineage of one tenant's logs, whose listeners end with the tenant's view. */
  scoped(scope: TenantScope, boundaries: HandoverBoundaries): StripeLineage {
    const { routes } = this.#deps
    const addTo =
      <Listener>(listeners: Set<Listener>) =>
      (listener: Listener): void =>
        scope.untilClosed(() => {
          listeners.add(listener)
          return () => listeners.delete(listener)
        })
    return {
      boundaries,
      initialCount: routes.initialCount,
      get count() {
        return routes.count
      },
      originOf: (log) => (routes.isSplit ? this.originOf(scope.own(log)) : undefined),
      pause: () => this.pause(),
      beforeRouteChange: (listener) => addTo(this.#routeListeners)({ scope, listener }),
      afterCountChange: addTo(this.#countListeners),
      addUnorderedReaders: addTo(this.#readerLists),
    }
  }

  async unorderedReaders(): Promise<readonly string[]> {
    return (await Promise.all(Array.from(this.#readerLists, (list) => list()))).flat()
  }

  /** To one tenant, or to all. */
  announceRouteChange(only?: TenantScope): void {
    for (const { scope, listener } of this.#routeListeners) if (scope === (only ?? scope)) listener()
  }

  announceCount(): void {
    if (this.count === this.#reportedCount) return
    this.#reportedCount = this.count
    for (const listener of this.#countListeners) listener()
  }

  stop(): void {
    this.#isStopped = true
  }
}
