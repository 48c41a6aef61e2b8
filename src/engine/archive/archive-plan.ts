// SPDX-License-Identifier: Apache-2.0
// The resolver's answers in the form that archiving needs: the selection of each archive, and the ages at which to make a pass.

import { crc32c } from '#base/binary/crc32c'
import { filterLevels, overlaps } from '#base/filter-relation'
import { externalArchiveOf } from '#contract/client/stripe-set'
import type { ArchiveRule, TopicResolver } from '#contract/topic/topic-resolver'
import { Selection, type SelectionRule } from '../log/archived/selection.ts'
import { FilterSet } from '../log/read/filter-set.ts'

const NEVER = Number.POSITIVE_INFINITY
/** Overlap checks are skipped above this number of rule pairs. */
const PAIRS_MAX = 100_000
const NO_SELECTIONS: ReadonlyMap<string, Selection> = new Map()

/** Stands for an age in the pass that evicts released pointers, and the records before them. */
export const RELEASED = -1

export const digestOf = (value: unknown): string => crc32c(Buffer.from(JSON.stringify(value))).toString(16)

export class ArchivePlan {
  readonly topics: TopicResolver
  /** The distinct ages at which local copies are removed, by `keep_local` or by expiry. */
  readonly localAgesMs: readonly number[]
  /** No archived record expires before this age. */
  readonly shortestAgeMs: number
  /** Changes whenever the age limit of any topic does, and is otherwise the same on all nodes. Undefined for a provisional plan. */
  readonly ageBasis: string | undefined
  readonly #stripeSelections: ReadonlyMap<string, Selection>
  /** By archive. */
  readonly #shortestLocalAgesMs = new Map<string, number>()

  /** A provisional plan lacks the stored settings, which may keep more. */
  constructor(topics: TopicResolver, isProvisional = false) {
    this.topics = topics
    this.ageBasis = isProvisional ? undefined : digestOf(topics.archivedAgeInputs())
    const rules = topics.archiveRules()
    const filters = rules.flatMap(({ filter, archive }) => (archive === undefined ? [] : filter))
    const regions = topics.regionsWithin(filters)
    const agesMs = new Set(regions === undefined ? [...topics.archivedAges(), ...topics.valuesOf('keepLocal')] : [])
    for (const region of regions ?? filters) {
      const archive = topics.resolve(region).own('archive')
      if (archive === undefined) continue
      const ageMs = this.#localAgeMs(region)
      agesMs.add(ageMs).add(this.maxAgeMs(region))
      this.#shortestLocalAgesMs.set(archive, Math.min(ageMs, this.shortestLocalAgeMs(archive)))
    }
    this.localAgesMs = [...agesMs].filter(Number.isFinite)
    this.shortestAgeMs = topics.archivedAges().reduce((shortest, ageMs) => Math.min(shortest, ageMs), NEVER)
    const archives = new Set(rules.flatMap(({ archive }) => archive ?? []))
    this.#stripeSelections = new Map(Array.from(archives, (archive) => [archive, selectionOf(rules, archive)]))
  }

  /** No topic has an archive. */
  get isEmpty(): boolean {
    return this.#stripeSelections.size === 0
  }

  /** Selections by archive. Pass `topic` for a dedicated log. */
  selections(topic: string | undefined): ReadonlyMap<string, Selection> {
    if (topic === undefined) return this.#stripeSelections
    const archive = this.topics.archiveOf(topic)
    return archive === undefined ? NO_SELECTIONS : new Map([[archive, new Selection([{ filter: topic, isTaken: true }])]])
  }

  /** The filters of the topics whose payloads go to an archive. */
  externalFilters(archive: string): readonly string[] {
    return this.topics.rows.filter((row) => externalArchiveOf(row) === archive).map(({ filter }) => filter)
  }

  /** Which local records of a topic are removed at `ageMs`, which is RELEASED or one of `localAgesMs`. */
  removedAt(topic: string, ageMs: number, isPartition: boolean): 'all' | 'archived' | 'none' {
    if (this.topics.resolve(topic).own('archive') === undefined) return 'none'
    if (this.maxAgeMs(topic) === ageMs) return 'all'
    const isDue = ageMs === RELEASED || this.#localAgeMs(topic) === ageMs
    return isDue && !this.topics.holdsLocalCopies(topic, isPartition) ? 'archived' : 'none'
  }

  shortestLocalAgeMs(archive: string): number {
    return this.#shortestLocalAgesMs.get(archive) ?? NEVER
  }

  /** With `archive`, that archive's limit may apply to a topic that has left it. */
  maxAgeMs(topic: string, archive?: string): number {
    return this.topics.archivedAge(topic, archive).value
  }

  /** The age at which every topic of a selection has expired. Topics without settings use the archive's limit. */
  longestAgeMs(selection: Selection, archive: string): number {
    const regions = this.topics.regionsWithin(selection.filters)?.filter((region) => selection.mayMatch(new FilterSet([region])))
    if (regions === undefined || regions.length === 0) return this.topics.archivedAgeBound(selection.filters, archive)
    return regions.reduce((longest, region) => Math.max(longest, this.topics.archivedAge(region, archive).value), 0)
  }

  #localAgeMs(topic: string): number {
    return Math.min(this.topics.resolve(topic).own('keepLocal') ?? NEVER, this.maxAgeMs(topic))
  }
}

/** Includes only the relevant rules, so that changing an unrelated table does not start a new series. */
function selectionOf(all: readonly ArchiveRule[], archive: string): Selection {
  const rules = all.map((rule): SelectionRule => ({ filter: rule.filter, isTaken: rule.archive === archive }))
  const included = rules.flatMap(({ filter, isTaken }, at) => (isTaken ? [{ at, levels: filterLevels(filter) }] : []))
  const lastAt = included.at(-1)?.at ?? -1
  if (included.length * lastAt > PAIRS_MAX) return new Selection(rules.slice(0, lastAt + 1))
  const shadows = (filter: string, at: number): boolean =>
    included.some((other) => other.at > at && overlaps(filterLevels(filter), other.levels))
  return new Selection(rules.filter(({ filter, isTaken }, at) => isTaken || shadows(filter, at)))
}
