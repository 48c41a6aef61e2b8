// SPDX-License-Identifier: Apache-2.0
// Reference-counted topic filters, with a cache of match results by topic.

import { BoundedMap } from '#base/collection/bounded-map'
import { FilterTrie } from '#base/collection/filter-trie'
import { hasWildcard } from '#base/topic-filter'

/** The cache is cleared when it reaches this size, or when a wildcard filter changes. */
const CACHE_MAX = 65_536

export class InterestTable {
  readonly #exact = new Map<string, number>()
  /** Reference counts of the filters with wildcards. */
  readonly #wildcards = new FilterTrie<number>()
  readonly #cache = new BoundedMap<string, boolean>(CACHE_MAX)
  #wildcardCount = 0

  /** Number of different filters. */
  get size(): number {
    return this.#exact.size + this.#wildcardCount
  }

  add(filter: string): void {
    if (!hasWildcard(filter)) {
      const count = this.#exact.get(filter) ?? 0
      this.#exact.set(filter, count + 1)
      if (count === 0) this.#cache.set(filter, true)
      return
    }
    if (this.#wildcards.update(filter, (count = 0) => count + 1) > 1) return
    this.#wildcardCount++
    this.#cache.clear()
  }

  /** Removes one registration. False when there was none. */
  remove(filter: string): boolean {
    if (hasWildcard(filter)) {
      let before = 0
      this.#wildcards.update(filter, (count = 0) => {
        before = count
        return count > 1 ? count - 1 : undefined
      })
      if (before !== 1) return before > 1
      this.#wildcardCount--
      this.#cache.clear()
      return true
    }
    const count = this.#exact.get(filter)
    if (count === undefined) return false
    if (count > 1) this.#exact.set(filter, count - 1)
    else {
      this.#exact.delete(filter)
      this.#cache.delete(filter)
    }
    return true
  }

  wants(topic: string): boolean {
    return this.#cache.get(topic) ?? this.#match(topic)
  }

  /** Whether any topic of a batch is wanted. */
  wantsAny(topics: readonly string[]): boolean {
    for (let at = 0; at < topics.length; at++) if (this.wants(topics[at] as string)) return true
    return false
  }

  #match(topic: string): boolean {
    const isMatch = this.#exact.has(topic) || (this.#wildcardCount > 0 && this.#wildcards.matches(topic))
    this.#cache.set(topic, isMatch)
    return isMatch
  }
}
