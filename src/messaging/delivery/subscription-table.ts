// SPDX-License-Identifier: Apache-2.0
// Maps topics to this broker's subscribers. Routes are cached per topic.

import { assert } from '#base/assert'
import { BoundedMap } from '#base/collection/bounded-map'
import { FilterTrie } from '#base/collection/filter-trie'
import { hasWildcard } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import { positionIn } from '#contract/record/positions'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Subscription } from '#contract/record/session'

/** Receives live records. `deliver` is on the hot path and must not allocate temporary objects. */
export interface Subscriber {
  readonly uid: number
  deliver(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): void
  /** Records from `from` on were not delivered live and must be read from the log. */
  skipped?(log: LogId, from: Position): void
}

/** The merged options of overlapping subscriptions, which together receive one copy of each message. */
export interface DeliveryGrant {
  /** Highest QoS granted. */
  readonly qos: number
  readonly retainAsPublished: boolean
  /** MQTT 5 subscription identifiers, without zeros. */
  readonly identifiers: readonly number[]
  /** Whether delivered messages carry their offset. */
  readonly offsets?: boolean
}

/** One subscriber's grant for a topic. */
export interface Target extends DeliveryGrant {
  readonly subscriber: Subscriber
  /** The grant for the subscriber's own messages; undefined if No Local excludes them. */
  readonly own: DeliveryGrant | undefined
}

export type Route = readonly Target[]

const EMPTY_ROUTE: Route = Object.freeze([])
const NO_IDENTIFIERS: readonly number[] = []
/** Maximum cached routes. */
const ROUTES_MAX = 100_000

export class SubscriptionTable {
  readonly #filters = new FilterTrie<Map<Subscriber, Subscription>>()
  readonly #routes = new BoundedMap<string, Route>(ROUTES_MAX)
  /** Start positions inherited from a replaced subscription: resubscribing must not interrupt delivery [MQTT-3.8.4-4]. */
  readonly #inheritedStarts = new WeakMap<Subscription, Subscription['since']>()
  #size = 0

  /** Total number of subscriptions. */
  get size(): number {
    return this.#size
  }

  /** Scans all subscriptions. */
  subscribers(): ReadonlySet<Subscriber> {
    const found = new Set<Subscriber>()
    for (const subscribers of this.#filters.values()) for (const subscriber of subscribers.keys()) found.add(subscriber)
    return found
  }

  /** Whether any filter begins with this level. */
  hasBranch(level: string): boolean {
    return this.#filters.hasFirstLevel(level)
  }

  /** Adds, or replaces the one with the same filter. */
  add(subscriber: Subscriber, subscription: Subscription): void {
    const subscribers = this.#filters.update(subscription.filter, (current) => current ?? new Map<Subscriber, Subscription>())
    const replaced = subscribers.get(subscriber)
    if (replaced === undefined) this.#size++
    else this.#inheritedStarts.set(subscription, this.#startOf(replaced))
    subscribers.set(subscriber, subscription)
    this.#invalidate(subscription.filter)
  }

  remove(subscriber: Subscriber, filter: string): void {
    this.#filters.update(filter, (subscribers) => {
      if (!subscribers?.delete(subscriber)) return subscribers
      this.#size--
      this.#invalidate(filter)
      return subscribers.size > 0 ? subscribers : undefined
    })
  }

  /** In a fleet, some device is always subscribing to its own topic. That must not cost the others their routes. */
  #invalidate(filter: string): void {
    if (hasWildcard(filter)) this.#routes.clear()
    else this.#routes.delete(filter)
  }

  /** The targets of a topic, one per subscriber. */
  route(topic: string): Route {
    const known = this.#routes.get(topic)
    if (known !== undefined) return known
    const route = this.#match(topic)
    this.#routes.set(topic, route)
    return route
  }

  /** Like `route`, without the subscriptions that started after the record at `position`. Not cached. */
  routeAt(topic: string, log: LogId, position: Position): Route {
    return this.#match(topic, (subscription) => (positionIn(this.#startOf(subscription), log) ?? 0) <= position)
  }

  #startOf(subscription: Subscription): Subscription['since'] {
    return this.#inheritedStarts.get(subscription) ?? subscription.since
  }

  #match(topic: string, includes?: (subscription: Subscription) => boolean): Route {
    const found = new Map<Subscriber, Subscription[]>()
    for (const subscribers of this.#filters.matching(topic)) {
      for (const [subscriber, subscription] of subscribers) {
        if (includes?.(subscription) === false) continue
        const others = found.get(subscriber)
        if (others === undefined) found.set(subscriber, [subscription])
        else others.push(subscription)
      }
    }
    if (found.size === 0) return EMPTY_ROUTE
    return [...found].map(([subscriber, subscriptions]) => mergeSubscriptions(subscriber, subscriptions))
  }
}

/** Merges one subscriber's subscriptions that match the same topic [MQTT-3.3.4-2]. */
export function mergeSubscriptions(subscriber: Subscriber, subscriptions: readonly Subscription[]): Target {
  const all = grantOf(subscriptions)
  assert(all !== undefined, 'a target has a subscription')
  const local = subscriptions.filter(({ noLocal }) => !noLocal)
  const { qos, retainAsPublished, identifiers } = all
  // No spread: V8 gives each object that is spread and then extended a hidden class of its own, and a fan-out reads thousands of targets in one loop.
  return { qos, retainAsPublished, identifiers, subscriber, own: local.length === subscriptions.length ? all : grantOf(local) }
}

function grantOf(subscriptions: readonly Subscription[]): DeliveryGrant | undefined {
  if (subscriptions.length === 0) return undefined
  let qos = 0
  let retainAsPublished = false
  const identifiers: number[] = []
  for (const subscription of subscriptions) {
    qos = Math.max(qos, subscription.qos)
    retainAsPublished ||= subscription.retainAsPublished
    if (subscription.identifier !== 0) identifiers.push(subscription.identifier)
  }
  return { qos, retainAsPublished, identifiers: identifiers.length === 0 ? NO_IDENTIFIERS : identifiers }
}
