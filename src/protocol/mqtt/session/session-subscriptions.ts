// SPDX-License-Identifier: Apache-2.0
// The subscriptions of one session by filter, without shared ones and replays, and its claim on each record by them. A session that catches up asks for
// the claim of every record, so what follows from the topic alone is remembered.
import { FilterList } from '#base/collection/filter-list'
import { LazyMap } from '#base/collection/lazy-map'
import { matches } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Subscription } from '#contract/record/session'
import { beginIn, mergeClaims, type Subscriber, type Target } from '#messaging'

/** What is known of a topic. */
interface Matching {
  readonly subscriptions: readonly Subscription[]
  /** The claim on records that come after all of them began; undefined when none matches. */
  readonly target: Target | undefined
}

/** Topics of which that is remembered: those of a page of records and some more. */
const TOPICS_MAX = 1024
/** So many subscriptions are gone through for each question. Of more, an index is kept. */
const UNINDEXED_MAX = 32

interface Index {
  readonly list: FilterList<Subscription>
  readonly filters: readonly string[]
  /** Those of QoS 1 and 2. */
  readonly acknowledgedFilters: readonly string[]
}

export class SessionSubscriptions extends LazyMap<string, Subscription> {
  readonly #subscriber: Subscriber
  readonly #matching = new LazyMap<string, Matching>()
  /** Made by the first question after a change. */
  #index: Index | undefined

  constructor(subscriber: Subscriber) {
    super()
    this.#subscriber = subscriber
  }

  override set(filter: string, subscription: Subscription): void {
    this.#forget()
    super.set(filter, subscription)
  }

  override delete(filter: string): boolean {
    this.#forget()
    return super.delete(filter)
  }

  override clear(): void {
    this.#forget()
    super.clear()
  }

  /** Of the subscriptions of QoS 1 and 2, or of all. A long array stays the same one until a subscription changes. */
  filters(withQos0: boolean): readonly string[] {
    const index = this.#indexOfMany()
    if (index === undefined) return filtersOf([...this.values()], withQos0)
    return withQos0 ? index.filters : index.acknowledgedFilters
  }

  /** The claim on a record by the subscriptions that had begun at its position; undefined when there is none. */
  claim(topic: string, log: LogId, position: Position): Target | undefined {
    const { subscriptions, target } = this.#matching.get(topic) ?? this.#match(topic)
    for (const { since } of subscriptions) if (beginIn(since, log) > position) return this.#claimOfBegun(subscriptions, log, position)
    return target
  }

  #claimOfBegun(subscriptions: readonly Subscription[], log: LogId, position: Position): Target | undefined {
    return this.#merged(subscriptions.filter(({ since }) => beginIn(since, log) <= position))
  }

  #match(topic: string): Matching {
    const subscriptions = this.#indexOfMany()?.list.all(topic) ?? [...this.values()].filter(({ filter }) => matches(filter, topic))
    const matching = { subscriptions, target: this.#merged(subscriptions) }
    if (this.#matching.size >= TOPICS_MAX) this.#matching.clear()
    this.#matching.set(topic, matching)
    return matching
  }

  #merged(subscriptions: readonly Subscription[]): Target | undefined {
    return subscriptions.length === 0 ? undefined : mergeClaims(this.#subscriber, subscriptions)
  }

  #indexOfMany(): Index | undefined {
    if (this.#index !== undefined || this.size <= UNINDEXED_MAX) return this.#index
    const all = [...this.values()]
    this.#index = { list: new FilterList(all), filters: filtersOf(all, true), acknowledgedFilters: filtersOf(all, false) }
    return this.#index
  }

  #forget(): void {
    this.#matching.clear()
    this.#index = undefined
  }
}

const filtersOf = (subscriptions: readonly Subscription[], withQos0: boolean): readonly string[] =>
  subscriptions.filter(({ qos }) => qos > 0 || withQos0).map(({ filter }) => filter)
