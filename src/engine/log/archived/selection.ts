// SPDX-License-Identifier: Apache-2.0
// The rules that select which topics of a log go into an archive.
import { FilterList } from '#base/collection/filter-list'
import { covers, type FilterLevels, filterLevels, overlaps } from '#base/filter-relation'
import { matches } from '#base/topic-filter'
import type { FilterSet } from '../read/filter-set.ts'

/** Up to this many rules, a linear scan is faster than an index. */
const LINEAR_SCAN_RULES_MAX = 8

/** The first rule whose filter matches a topic decides. A topic that matches no rule is excluded. */
export interface SelectionRule {
  readonly filter: string
  readonly isTaken: boolean
}

export class Selection {
  readonly rules: readonly SelectionRule[]
  /** The filters of the including rules. */
  readonly filters: readonly string[]
  readonly #leveled: readonly { readonly levels: FilterLevels; readonly isTaken: boolean }[]
  readonly #list: FilterList<SelectionRule>
  readonly #text: string

  constructor(rules: readonly SelectionRule[]) {
    this.rules = rules
    this.filters = rules.filter(({ isTaken }) => isTaken).map(({ filter }) => filter)
    this.#leveled = rules.map(({ filter, isTaken }) => ({ levels: filterLevels(filter), isTaken }))
    this.#list = new FilterList(rules)
    this.#text = rules.map(({ filter, isTaken }) => `${Number(isTaken)}${filter}`).join('\0')
  }

  includes(topic: string): boolean {
    if (this.rules.length > LINEAR_SCAN_RULES_MAX) return this.#list.first(topic)?.isTaken === true
    for (const { filter, isTaken } of this.rules) if (matches(filter, topic)) return isTaken
    return false
  }

  /** False only if no included topic can match the filters. */
  mayMatch(filters: FilterSet): boolean {
    if (filters.all) return true
    for (const topic of filters.exact) if (this.includes(topic)) return true
    const mayBeTaken = (wanted: FilterLevels): boolean =>
      this.#leveled.find(({ levels, isTaken }) => (isTaken ? overlaps : covers)(levels, wanted))?.isTaken === true
    return filters.wildcards.map(filterLevels).some(mayBeTaken)
  }

  /** True only if every topic that matches the filters is included. */
  includesAll({ all, exact, wildcards }: FilterSet): boolean {
    const isTaken = (wanted: FilterLevels): boolean =>
      this.#leveled.find((rule) => (rule.isTaken ? covers : overlaps)(rule.levels, wanted))?.isTaken === true
    return !all && [...exact].every((topic) => this.includes(topic)) && wildcards.map(filterLevels).every(isTaken)
  }

  equals(other: Selection): boolean {
    return this.#text === other.#text
  }
}
