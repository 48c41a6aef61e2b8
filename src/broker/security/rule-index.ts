// SPDX-License-Identifier: Apache-2.0
// Indexes ACL rules by topic, for long rule lists and for clients that publish to more topics than the decision cache holds.
import { FilterList } from '#base/collection/filter-list'
import type { ClientRule } from './access-rule.ts'

export class RuleIndex {
  readonly #rules: readonly ClientRule[]
  /** The patterns of all rules, each with its rule's index. */
  readonly #patterns: FilterList<{ readonly filter: string; readonly place: number }>
  /** Indexes of the rules that match every topic. */
  readonly #always: readonly number[]

  constructor(rules: readonly ClientRule[]) {
    this.#rules = rules
    this.#patterns = new FilterList(rules.flatMap(({ patterns = [] }, place) => patterns.map(({ filter }) => ({ filter, place }))))
    this.#always = rules.flatMap(({ patterns }, place) => (patterns === undefined ? [place] : []))
  }

  /** The matching rules in order. A rule with several patterns may appear more than once. */
  find(topic: string): readonly ClientRule[] {
    const places = this.#patterns.all(topic).map(({ place }) => place)
    const merged = this.#always.length === 0 ? places : places.concat(this.#always).sort((a, b) => a - b)
    return merged.map((place) => this.#rules[place] as ClientRule)
  }
}
