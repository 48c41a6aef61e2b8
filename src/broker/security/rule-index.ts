// SPDX-License-Identifier: Apache-2.0
// Access rules, found by topic: for long lists of rules, and for clients that publish to so many topics that decisions cannot be remembered.
import { FilterList } from '#base/collection/filter-list'
import type { ClientRule } from './access-rule.ts'

export class RuleIndex {
  readonly #rules: readonly ClientRule[]
  /** The patterns of all rules, each with the place of its rule. */
  readonly #patterns: FilterList<{ readonly filter: string; readonly place: number }>
  /** Places of rules about every topic. */
  readonly #always: readonly number[]

  constructor(rules: readonly ClientRule[]) {
    this.#rules = rules
    this.#patterns = new FilterList(rules.flatMap(({ patterns = [] }, place) => patterns.map(({ filter }) => ({ filter, place }))))
    this.#always = rules.flatMap(({ patterns }, place) => (patterns === undefined ? [place] : []))
  }

  /** The rules about a topic, in their order. One with several patterns may be there more than once. */
  find(topic: string): readonly ClientRule[] {
    const places = [...this.#always, ...this.#patterns.all(topic).map(({ place }) => place)]
    return places.sort((a, b) => a - b).map((place) => this.#rules[place] as ClientRule)
  }
}
