// SPDX-License-Identifier: Apache-2.0
// A session's plain subscriptions, by filter. A session that catches up matches every record against them, so results are cached per
// topic.
import { BoundedMap } from '#base/collection/bounded-map'
import { FilterShapes } from '#base/collection/filter-shapes'
import { LazyMap } from '#base/collection/lazy-map'
import { matches } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Subscription } from '#contract/record/session'
import { mergeSubscriptions, type Subscriber, startPositionIn, type Target } from '#messaging'

/** The subscriptions that match a topic. */
interface Matching {
  readonly subscriptions: readonly Subscription[]
  /** Their merged options, for records after all of them started. Undefined if none matches. */
  readonly target: Target | undefined
}

/** Cached topics: somewhat more than one page of records has. */
const TOPICS_MAX = 1024
/** Up to this many subscriptions are scanned linearly; more are indexed. */
const UNINDEXED_MAX = 32

export class SessionSubscriptions extends LazyMap<string, Subscription> {
  readonly #subscriber: Subscriber
  #matching: BoundedMap<string, Matching> | undefined
  /** Created once there are more than UNINDEXED_MAX subscriptions. */
  #shapes: FilterShapes | undefined
  /** Cached results of `filters`, until a subscription changes. */
  #listed: Map<boolean, readonly string[]> | undefined

  constructor(subscriber: Subscriber) {
    super()
    this.#subscriber = subscriber
  }

  override set(filter: string, subscription: Subscription): void {
    this.#invalidate()
    if (!this.has(filter)) this.#shapes?.add(filter)
    super.set(filter, subscription)
    if (this.size > UNINDEXED_MAX) this.#shapes ??= new FilterShapes(this.keys())
  }

  override delete(filter: string): boolean {
    this.#invalidate()
    if (this.has(filter)) this.#shapes?.remove(filter)
    return super.delete(filter)
  }

  override clear(): void {
    this.#invalidate()
    this.#shapes = undefined
    super.clear()
  }

  /** The filters with QoS 1 or 2, or all of them. A large result keeps its identity until a subscription changes. */
  filters(withQos0: boolean): readonly string[] {
    const listed = this.#listed?.get(withQos0)
    if (listed !== undefined) return listed
    const filters: string[] = []
    for (const { filter, qos } of this.values()) if (qos > 0 || withQos0) filters.push(filter)
    if (this.size > UNINDEXED_MAX) this.#listed = (this.#listed ?? new Map()).set(withQos0, filters)
    return filters
  }

  /** The merged options of the matching subscriptions that had started at `position`, if any. */
  claim(topic: string, log: LogId, position: Position): Target | undefined {
    const { subscriptions, target } = this.#matching?.get(topic) ?? this.#match(topic)
    for (const { since } of subscriptions)
      if (startPositionIn(since, log) > position) return this.#claimOfBegun(subscriptions, log, position)
    return target
  }

  /** No subscription has started before this position. */
  startIn(log: LogId): Position {
    let earliest: Position | undefined
    for (const { since } of this.values()) {
      earliest = Math.min(earliest ?? Number.POSITIVE_INFINITY, startPositionIn(since, log))
      if (earliest === 0) break
    }
    return earliest ?? 0
  }

  #claimOfBegun(subscriptions: readonly Subscription[], log: LogId, position: Position): Target | undefined {
    return this.#merged(subscriptions.filter(({ since }) => startPositionIn(since, log) <= position))
  }

  #match(topic: string): Matching {
    const subscriptions =
      this.#shapes?.candidates(topic).flatMap((filter) => this.get(filter) ?? []) ??
      [...this.values()].filter(({ filter }) => matches(filter, topic))
    const matching = { subscriptions, target: this.#merged(subscriptions) }
    this.#matching ??= new BoundedMap(TOPICS_MAX)
    this.#matching.set(topic, matching)
    return matching
  }

  #merged(subscriptions: readonly Subscription[]): Target | undefined {
    return subscriptions.length === 0 ? undefined : mergeSubscriptions(this.#subscriber, subscriptions)
  }

  #invalidate(): void {
    this.#matching = undefined
    this.#listed = undefined
  }
}
