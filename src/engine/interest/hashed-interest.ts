// SPDX-License-Identifier: Apache-2.0
// The reference-counted topic filters of another node, stored as hashes because a node holds those of all its peers (D-1040).
//
// Matching costs one lookup per filter shape. To bound that cost, a filter of a new shape beyond SHAPES_MAX is widened to its literal
// prefix: 'a/b/+/c' becomes 'a/b/#'. The peer then discards the messages that it did not ask for.
import { BoundedMap } from '#base/collection/bounded-map'
import { FilterShapes } from '#base/collection/filter-shapes'
import { HashedCounts } from '#base/collection/hashed-counts'
import type { Clock } from '#base/port/clock'
import { hasWildcard, literalPrefix } from '#base/topic-filter'

const SHAPES_MAX = 32
/** Bounds the shapes that widened filters add. */
const PREFIX_LEVELS_MAX = 8
/** The cache is cleared when it reaches this size, or when a wildcard filter changes. */
const CACHE_MAX = 65_536

export class HashedInterest {
  readonly #filters: HashedCounts
  /** The filters that are matched by prefix, and those prefixes. */
  readonly #widened: HashedCounts
  readonly #prefixes: HashedCounts
  readonly #shapes = new FilterShapes()
  /** Match results by topic. */
  readonly #cache = new BoundedMap<string, boolean>(CACHE_MAX)

  /** The clock's nanoseconds seed the hashes. */
  constructor(clock: Pick<Clock, 'monotonic'>) {
    const seed = (clock.monotonic() * 1e6) | 0
    this.#filters = new HashedCounts(seed)
    this.#widened = new HashedCounts(seed)
    this.#prefixes = new HashedCounts(seed)
  }

  /** Number of distinct filters. */
  get size(): number {
    return this.#filters.size
  }

  has(filter: string): boolean {
    return this.#filters.has(filter)
  }

  add(filter: string): void {
    if (this.#filters.add(filter) > 0) return
    this.#invalidate(filter)
    if (!hasWildcard(filter)) return
    if (this.#shapes.size < SHAPES_MAX || this.#shapes.hasShapeOf(filter)) this.#shapes.add(filter)
    else {
      const prefix = widen(filter)
      this.#widened.add(filter)
      this.#prefixes.add(prefix)
      this.#shapes.add(prefix)
    }
  }

  /** Removes one registration, if any. */
  remove(filter: string): void {
    if (this.#filters.remove(filter) !== 1) return
    this.#invalidate(filter)
    if (!this.#widened.has(filter)) this.#shapes.remove(filter)
    else {
      const prefix = widen(filter)
      this.#widened.remove(filter)
      this.#prefixes.remove(prefix)
      this.#shapes.remove(prefix)
    }
  }

  /** True for every topic that matches a filter, and for some others while filters are widened. */
  wants(topic: string): boolean {
    return this.#filters.size > 0 && (this.#cache.get(topic) ?? this.#match(topic))
  }

  wantsAny(topics: readonly string[]): boolean {
    for (let at = 0; at < topics.length; at++) if (this.wants(topics[at] as string)) return true
    return false
  }

  #match(topic: string): boolean {
    const isMatch = this.#shapes.candidates(topic).some((filter) => this.#filters.has(filter) || this.#prefixes.has(filter))
    this.#cache.set(topic, isMatch)
    return isMatch
  }

  #invalidate(filter: string): void {
    if (hasWildcard(filter)) this.#cache.clear()
    else this.#cache.delete(filter)
  }
}

const widen = (filter: string): string => [...literalPrefix(filter).split('/').slice(0, -1).slice(0, PREFIX_LEVELS_MAX), '#'].join('/')
