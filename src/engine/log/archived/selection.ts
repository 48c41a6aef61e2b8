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

/** Takes the topics that no other rule takes, those that begin with '$' too. The other rules of its selection must all be including. */
export const ALL_OTHERS: SelectionRule = { filter: '', isTaken: true }

export class Selection {
  readonly rules: readonly SelectionRule[]
  /** The filters of the including rules, except `ALL_OTHERS`. */
  readonly filters: readonly string[]
  /** The selection has `ALL_OTHERS`. */
  readonly takesAll: boolean
  readonly #leveled: readonly { readonly levels: FilterLevels; readonly isTaken: boolean }[]
  readonly #list: FilterList<SelectionRule>
  readonly #text: string

  constructor(rules: readonly SelectionRule[]) {
    this.rules = rules
    const named = rules.filter(({ filter }) => filter !== ALL_OTHERS.filter)
    this.takesAll = named.length < rules.length
    this.filters = named.filter(({ isTaken }) => isTaken).map(({ filter }) => filter)
    this.#leveled = named.map(({ filter, isTaken }) => ({ levels: filterLevels(filter), isTaken }))
    this.#list = new FilterList(named)
    this.#text = rules.map(({ filter, isTaken }) => `${Number(isTaken)}${filter}`).join('\0')
  }

  includes(topic: string): boolean {
    return this.takesAll || this.names(topic)
  }

  /** Whether a rule other than `ALL_OTHERS` includes the topic. */
  names(topic: string): boolean {
    if (this.rules.length > LINEAR_SCAN_RULES_MAX) return this.#list.first(topic)?.isTaken === true
    for (const { filter, isTaken } of this.rules) if (matches(filter, topic)) return isTaken
    return false
  }

  /** False only if no included topic can match the filters. */
  mayMatch(filters: FilterSet): boolean {
    if (filters.all || this.takesAll) return true
    for (const topic of filters.exact) if (this.includes(topic)) return true
    const mayBeTaken = (wanted: FilterLevels): boolean =>
      this.#leveled.find(({ levels, isTaken }) => (isTaken ? overlaps : covers)(levels, wanted))?.isTaken === true
    return filters.wildcards.map(filterLevels).some(mayBeTaken)
  }

  /** True only if every topic that matches the filters is included. */
  includesAll({ all, exact, wildcards }: FilterSet): boolean {
    if (this.takesAll) return true
    const isTaken = (wanted: FilterLevels): boolean =>
      this.#leveled.find((rule) => (rule.isTaken ? covers : overlaps)(rule.levels, wanted))?.isTaken === true
    return !all && [...exact].every((topic) => this.includes(topic)) && wildcards.map(filterLevels).every(isTaken)
  }

  equals(other: Selection): boolean {
    return this.#text === other.#text
  }
}
