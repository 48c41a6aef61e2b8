// SPDX-License-Identifier: Apache-2.0
// Derives from the topic settings which topics go to which archive, and their local and archive retention.

import { FilterList } from '#base/collection/filter-list'
import { covers, filterLevels, overlaps } from '#base/filter-relation'
import type { Archives } from '#contract/client/pack-store'
import { externalArchiveOf } from '#contract/client/stripe-set'
import { Selection, type SelectionRule } from '../log/archived/selection.ts'
import { FilterSet } from '../log/read/filter-set.ts'

const NEVER = Number.POSITIVE_INFINITY
/** Overlap checks are skipped above this number of table pairs. */
const PAIRS_MAX = 100_000
const NO_SELECTIONS: ReadonlyMap<string, Selection> = new Map()

/** Archive settings of a `[[topic]]` table. Durations are in milliseconds. */
export interface TopicArchiving {
  readonly filter: string
  readonly storage?: string | undefined
  readonly archive?: string | undefined
  readonly keepLocal?: number | undefined
  readonly maxAge?: number | undefined
}

export class ArchivePlan {
  /** The distinct ages at which local copies are removed, by `keep_local` or by expiry. */
  readonly localAgesMs: readonly number[]
  /** No archived record expires before this age. */
  readonly shortestAgeMs: number
  readonly #archives: Archives
  readonly #tables: FilterList<TopicArchiving>
  readonly #stripeSelections: ReadonlyMap<string, Selection>
  /** By archive. */
  readonly #shortestLocalAgesMs = new Map<string, number>()

  /** Only the first table that matches a topic applies. */
  constructor(tables: readonly TopicArchiving[], archives: Archives) {
    this.#archives = archives
    this.#tables = new FilterList(tables)
    const agesMs = new Set<number>()
    let shortestAgeMs = NEVER
    for (const table of tables) {
      shortestAgeMs = Math.min(shortestAgeMs, this.#maxAgeOf(table))
      if (table.archive === undefined) continue
      const ageMs = this.#localAgeOf(table)
      for (const removalAgeMs of [ageMs, this.#maxAgeOf(table)]) if (removalAgeMs < NEVER) agesMs.add(removalAgeMs)
      this.#shortestLocalAgesMs.set(table.archive, Math.min(ageMs, this.shortestLocalAgeMs(table.archive)))
    }
    this.localAgesMs = [...agesMs]
    this.shortestAgeMs = shortestAgeMs
    this.#stripeSelections = new Map([...this.#shortestLocalAgesMs.keys()].map((archive) => [archive, selectionOf(tables, archive)]))
  }

  /** No topic has an archive. */
  get isEmpty(): boolean {
    return this.#stripeSelections.size === 0
  }

  /** Selections by archive. Pass `topic` for a dedicated log. */
  selections(topic: string | undefined): ReadonlyMap<string, Selection> {
    if (topic === undefined) return this.#stripeSelections
    const archive = this.#tables.first(topic)?.archive
    return archive === undefined ? NO_SELECTIONS : new Map([[archive, new Selection([{ filter: topic, isTaken: true }])]])
  }

  /** The first table that matches a topic. */
  tableOf(topic: string): TopicArchiving | undefined {
    return this.#tables.first(topic)
  }

  /** The filters of the topics whose payloads go to an archive. */
  externalFilters(archive: string): readonly string[] {
    return this.#tables.items.filter((table) => externalArchiveOf(table) === archive).map(({ filter }) => filter)
  }

  /** Which local records of a topic are removed at `ageMs`, one of `localAgesMs`. */
  removedAt(topic: string, ageMs: number): 'all' | 'archived' | 'none' {
    const table = this.#tables.first(topic)
    if (table?.archive === undefined) return 'none'
    if (this.#maxAgeOf(table) === ageMs) return 'all'
    return this.#localAgeOf(table) === ageMs ? 'archived' : 'none'
  }

  shortestLocalAgeMs(archive: string): number {
    return this.#shortestLocalAgesMs.get(archive) ?? NEVER
  }

  maxAgeMs(topic: string): number {
    const table = this.#tables.first(topic)
    return table === undefined ? NEVER : this.#maxAgeOf(table)
  }

  /** The age at which every topic of a selection has expired. Topics without settings use the archive's limit. */
  longestAgeMs(selection: Selection, archive: string): number {
    const { filters } = selection
    const archiveAgeMs = this.#archives.get(archive)?.maxAgeMs ?? NEVER
    if (filters.length === 0) return archiveAgeMs
    const { items } = this.#tables
    const ageOf = (table: TopicArchiving): number => table.maxAge ?? (table.archive === undefined ? archiveAgeMs : this.#maxAgeOf(table))
    if (filters.length * items.length > PAIRS_MAX) {
      const known = new Set(items.map(({ filter }) => filter))
      return items.reduce((ms, table) => Math.max(ms, ageOf(table)), filters.every((filter) => known.has(filter)) ? 0 : archiveAgeMs)
    }
    let longestMs = 0
    for (const included of filters.map(filterLevels)) {
      const last = items.findIndex(({ filter }) => covers(filterLevels(filter), included))
      if (last < 0) longestMs = Math.max(longestMs, archiveAgeMs)
      for (const table of last < 0 ? items : items.slice(0, last + 1))
        if (overlaps(filterLevels(table.filter), included) && selection.mayMatch(new FilterSet([table.filter])))
          longestMs = Math.max(longestMs, ageOf(table))
    }
    return longestMs
  }

  #maxAgeOf({ archive, maxAge }: TopicArchiving): number {
    return maxAge ?? (archive === undefined ? undefined : this.#archives.get(archive)?.maxAgeMs) ?? NEVER
  }

  #localAgeOf(table: TopicArchiving): number {
    return Math.min(table.keepLocal ?? NEVER, this.#maxAgeOf(table))
  }
}

/** Includes only the relevant tables, so that changing an unrelated table does not start a new series. */
function selectionOf(tables: readonly TopicArchiving[], archive: string): Selection {
  const rules = tables.map((table): SelectionRule => ({ filter: table.filter, isTaken: table.archive === archive }))
  const included = rules.flatMap(({ filter, isTaken }, at) => (isTaken ? [{ at, levels: filterLevels(filter) }] : []))
  const lastAt = included.at(-1)?.at ?? -1
  if (included.length * lastAt > PAIRS_MAX) return new Selection(rules.slice(0, lastAt + 1))
  const shadows = (filter: string, at: number): boolean =>
    included.some((other) => other.at > at && overlaps(filterLevels(filter), other.levels))
  return new Selection(rules.filter(({ filter, isTaken }, at) => isTaken || shadows(filter, at)))
}
