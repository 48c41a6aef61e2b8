// SPDX-License-Identifier: Apache-2.0
// Tests whether any of several topic filters matches a topic. A short list is scanned and its results cached; a long one is indexed.
import { FilterShapes } from '#base/collection/filter-shapes'
import { hasWildcard, matches } from '#base/topic-filter'

const CACHED_RESULTS_MAX = 16_384
/** Longer lists are indexed. */
const SHORT_MAX = 64

export class FilterSet {
  /** Whether every topic matches, those that begin with '$' included. */
  readonly all: boolean
  readonly exact: ReadonlySet<string>
  readonly wildcards: readonly string[]
  /** The set contains '#', which matches every topic that does not start with '$' [MQTT-4.7.2-1]. */
  readonly #hash: boolean
  /** The wildcards of a long list. */
  readonly #indexed: { readonly filters: ReadonlySet<string>; readonly shapes: FilterShapes } | undefined
  readonly #results = new Map<string, boolean>()

  constructor(filters: readonly string[] | 'all') {
    this.all = filters === 'all'
    const list = filters === 'all' ? [] : filters
    this.exact = new Set(list.filter((filter) => !hasWildcard(filter)))
    this.wildcards = list.filter(hasWildcard)
    this.#hash = list.includes('#')
    this.#indexed = list.length > SHORT_MAX ? { filters: new Set(this.wildcards), shapes: new FilterShapes(this.wildcards) } : undefined
  }

  matches(topic: string): boolean {
    if (this.all || this.exact.has(topic)) return true
    if (this.wildcards.length === 0) return false
    if (this.#hash && !topic.startsWith('$')) return true
    const indexed = this.#indexed
    if (indexed !== undefined) return indexed.shapes.candidates(topic).some((filter) => indexed.filters.has(filter))
    const known = this.#results.get(topic)
    if (known !== undefined) return known
    const isMatch = this.wildcards.some((filter) => matches(filter, topic))
    if (this.#results.size < CACHED_RESULTS_MAX) this.#results.set(topic, isMatch)
    return isMatch
  }
}

/** Creates filter sets for reads. The set of a long list is cached for as long as the caller keeps the array. */
export class FilterSetCache {
  readonly #long = new WeakMap<readonly string[], FilterSet>()

  of(filters: readonly string[]): FilterSet {
    if (filters.length <= SHORT_MAX) return new FilterSet(filters)
    const set = this.#long.get(filters) ?? new FilterSet(filters)
    this.#long.set(filters, set)
    return set
  }
}
