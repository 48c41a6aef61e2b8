// SPDX-License-Identifier: Apache-2.0
// Several topic filters as one question: does any of them match this topic? A short list is gone through, and its answers are remembered; a long one is looked up.
import { FilterShapes } from '#base/collection/filter-shapes'
import { hasWildcard, matches } from '#base/topic-filter'

/** Answers remembered at most. */
const ANSWERS_MAX = 16_384
/** Filters of a list that is short. */
const SHORT_MAX = 64

export class FilterSet {
  /** Whether every topic matches, those that begin with '$' included. */
  readonly all: boolean
  readonly exact: ReadonlySet<string>
  readonly wildcards: readonly string[]
  /** '#' is among them: every topic matches whose name does not begin with '$' [MQTT-4.7.2-1]. */
  readonly #hash: boolean
  /** The wildcards of a long list. */
  readonly #indexed: { readonly filters: ReadonlySet<string>; readonly shapes: FilterShapes } | undefined
  readonly #answers = new Map<string, boolean>()

  /** 'all' for every topic there is. */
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
    const known = this.#answers.get(topic)
    if (known !== undefined) return known
    const answer = this.wildcards.some((filter) => matches(filter, topic))
    if (this.#answers.size < ANSWERS_MAX) this.#answers.set(topic, answer)
    return answer
  }
}

/** Makes the sets for reads. That of a long list is kept for as long as its reader keeps the array. */
export class FilterSets {
  readonly #long = new WeakMap<readonly string[], FilterSet>()

  of(filters: readonly string[]): FilterSet {
    if (filters.length <= SHORT_MAX) return new FilterSet(filters)
    const set = this.#long.get(filters) ?? new FilterSet(filters)
    this.#long.set(filters, set)
    return set
  }
}
