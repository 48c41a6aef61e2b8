// SPDX-License-Identifier: Apache-2.0
// Who gets a topic's messages on this broker. Answers are remembered per topic and forgotten when a subscription changes.
import { assert } from '#base/assert'
import { FilterTrie } from '#base/collection/filter-trie'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { Subscription } from '#contract/record/session'

/** Takes live records. Called for each record of a batch: must not allocate more than it keeps. */
export interface Subscriber {
  readonly uid: number
  deliver(target: Target, log: LogId, batch: RecordBatch, cursor: RecordCursor): void
  /** Records from `from` on did not come live, and are there to be read. */
  skipped?(log: LogId, from: Position): void
}

/** What subscriptions that match a topic entitle to, together: one copy of each message. */
export interface Claim {
  /** Highest QoS granted. */
  readonly qos: number
  readonly retainAsPublished: boolean
  /** MQTT 5 subscription identifiers, without zeros. */
  readonly identifiers: readonly number[]
  /** Messages carry their offset (D8); absent when they do not. */
  readonly offsets?: boolean
}

/** One subscriber's claim on a topic. */
export interface Target extends Claim {
  readonly subscriber: Subscriber
  /** The claim on what the subscriber published itself; undefined when it does not want it (no local). */
  readonly own: Claim | undefined
}

export type Route = readonly Target[]

const NOBODY: Route = Object.freeze([])
/** Topics whose route is remembered. */
const ROUTES_MAX = 100_000

export class SubscriptionTable {
  readonly #filters = new FilterTrie<Map<Subscriber, Subscription>>()
  readonly #routes = new Map<string, Route>()
  #size = 0

  /** Subscriptions, all subscribers together. */
  get size(): number {
    return this.#size
  }

  /** Each once. Goes through all subscriptions. */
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
    if (!subscribers.has(subscriber)) this.#size++
    subscribers.set(subscriber, subscription)
    this.#routes.clear()
  }

  remove(subscriber: Subscriber, filter: string): void {
    this.#filters.update(filter, (subscribers) => {
      if (!subscribers?.delete(subscriber)) return subscribers
      this.#size--
      this.#routes.clear()
      return subscribers.size > 0 ? subscribers : undefined
    })
  }

  /** All claims on a topic, one for each subscriber. */
  route(topic: string): Route {
    const known = this.#routes.get(topic)
    if (known !== undefined) return known
    if (this.#routes.size >= ROUTES_MAX) this.#routes.clear()
    const route = this.#match(topic)
    this.#routes.set(topic, route)
    return route
  }

  #match(topic: string): Route {
    const found = new Map<Subscriber, Subscription[]>()
    for (const subscribers of this.#filters.matching(topic)) {
      for (const [subscriber, subscription] of subscribers) {
        const others = found.get(subscriber)
        if (others === undefined) found.set(subscriber, [subscription])
        else others.push(subscription)
      }
    }
    if (found.size === 0) return NOBODY
    return [...found].map(([subscriber, subscriptions]) => mergeClaims(subscriber, subscriptions))
  }
}

/** One claim out of the subscriptions of one subscriber that match the same topic [MQTT-3.3.4-2]. */
export function mergeClaims(subscriber: Subscriber, subscriptions: readonly Subscription[]): Target {
  const all = claimOf(subscriptions)
  assert(all !== undefined, 'a claim has a subscription')
  const local = subscriptions.filter(({ noLocal }) => !noLocal)
  const { qos, retainAsPublished, identifiers } = all
  // No spread: V8 gives each object that is spread and then extended a hidden class of its own, and a fan-out reads thousands of targets in one loop.
  return { qos, retainAsPublished, identifiers, subscriber, own: local.length === subscriptions.length ? all : claimOf(local) }
}

function claimOf(subscriptions: readonly Subscription[]): Claim | undefined {
  if (subscriptions.length === 0) return undefined
  let qos = 0
  let retainAsPublished = false
  const identifiers: number[] = []
  for (const subscription of subscriptions) {
    qos = Math.max(qos, subscription.qos)
    retainAsPublished ||= subscription.retainAsPublished
    if (subscription.identifier !== 0) identifiers.push(subscription.identifier)
  }
  return { qos, retainAsPublished, identifiers }
}
