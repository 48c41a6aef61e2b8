// SPDX-License-Identifier: Apache-2.0
// Finds the topics of a log that match filters and have records after a position. The cache answers for recent positions, and for any
// position while it holds all topics. Otherwise the stored rows are skip-scanned: they are sorted by name, so a subtree that cannot
// match costs one seek.
import { inTurns } from '#base/async/turns'
import type { Clock } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { Position } from '#contract/client/engine-client'
import { FilterSet } from '../read/filter-set.ts'
import { AFTER_SEPARATOR, nameAfter, type TopicRows } from '../store/topic-rows.ts'
import type { TopicRow } from './topic.ts'
import type { TopicCache } from './topic-cache.ts'
import type { TopicTrie } from './topic-trie.ts'

/** The number of recently active topics that are scanned before an index is used. */
const RECENT_MAX = 1024
/** The maximum number of trie nodes or rows that one search visits. */
const VISITS_MAX = 8192
/** A scan starts with small pages, which grow while seeking would gain nothing. A seek counts as at least the smallest page. */
const PAGE_ROWS = { min: 4, max: 512 } as const
/** Bounds the filters remembered as too broad, in characters. */
const BROAD_LENGTH_MAX = 16_384
/** The matching topics that are compared to find the last position of a filter. */
const COMPARED_MAX = 4096

/** The state of one search. */
class Matches {
  readonly from: Position
  visitsLeft: number
  readonly #countMax: number
  readonly #byId = new Map<number, TopicRow>()

  constructor(from: Position, countMax: number, visitsMax: number) {
    this.from = from
    this.#countMax = countMax
    this.visitsLeft = visitsMax
  }

  get isOverLimit(): boolean {
    return this.#byId.size > this.#countMax || this.visitsLeft < 0
  }

  get result(): readonly TopicRow[] | undefined {
    return this.isOverLimit ? undefined : [...this.#byId.values()]
  }

  /** The first version of a topic wins, so cached topics must be added before rows. */
  add(topic: TopicRow): void {
    if (topic.last >= this.from && !this.#byId.has(topic.id)) this.#byId.set(topic.id, topic)
  }
}

export class TopicSearch {
  readonly #cache: TopicCache
  readonly #rows: TopicRows
  /** Filters that exhausted the visits on their own. A reader would otherwise repeat that scan for every page. */
  #broad: Set<string> | undefined
  #broadLength = 0

  constructor(cache: TopicCache, rows: TopicRows) {
    this.#cache = cache
    this.#rows = rows
  }

  /**
   * The matching topics that may have stored records at or after `from`. Undefined when there are more than `countMax` or the search
   * is too expensive; scanning the log is then cheaper.
   */
  async select(filters: FilterSet, from: Position, countMax: number): Promise<readonly TopicRow[] | undefined> {
    const found = new Matches(from, countMax, VISITS_MAX)
    const { trie, completeFrom } = this.#cache
    const isCached = from >= completeFrom
    const missing: string[] = []
    for (const name of filters.exact) {
      const topic = this.#cache.byName(name)
      if (topic !== undefined) found.add(topic)
      else if (!isCached) missing.push(name)
    }
    found.visitsLeft -= missing.length
    const hasWildcards = filters.all || filters.wildcards.length > 0
    if (hasWildcards && !(isCached && this.#addRecent(found, filters, from, RECENT_MAX))) {
      if (filters.all || found.isOverLimit || filters.wildcards.some((filter) => this.#broad?.has(filter))) return undefined
      if (trie !== undefined) addFromTrie(found, filters, trie)
      else await this.#addStored(found, filters)
    }
    if (missing.length > 0 && !found.isOverLimit) for (const row of await this.#rows.byNames(missing)) found.add(row)
    return found.result
  }

  /** An upper bound on the position of the last stored match; below `from` when nothing matches from there on. */
  async lastPosition(filter: string, from: Position, clock: Clock): Promise<Position> {
    const filters = new FilterSet([filter])
    const selected = await this.select(filters, from, COMPARED_MAX)
    if (selected !== undefined) return lastOf(selected)
    let left = COMPARED_MAX
    for (const topic of this.#cache.recent(Math.max(from, this.#cache.completeFrom))) {
      if (matches(filter, topic.name)) return topic.last
      if (--left === 0) break
    }
    let last = -1
    await inTurns(clock, this.#cache.all(), (topic) => {
      if (topic.last > last && matches(filter, topic.name)) last = topic.last
    })
    if (Math.max(from, last) >= this.#cache.completeFrom) return last
    const found = new Matches(from, COMPARED_MAX, Number.POSITIVE_INFINITY)
    await this.#addStored(found, filters)
    const { result } = found
    return result === undefined ? this.#cache.completeFrom : lastOf(result)
  }

  /** Call when topics were removed, which can make a broad filter cheap. */
  forgetBroadFilters(): void {
    this.#broad = undefined
    this.#broadLength = 0
  }

  /** Adds the cached matches from `from` on. False when more than `countMax` topics would have to be tested. */
  #addRecent(found: Matches, filters: FilterSet, from: Position, countMax: number): boolean {
    let left = countMax
    for (const topic of this.#cache.recent(from)) {
      if (left-- === 0) return false
      if (filters.matches(topic.name)) found.add(topic)
    }
    return true
  }

  async #addStored(found: Matches, filters: FilterSet): Promise<void> {
    // Pinned topics may have stale rows. They are taken first, because they can be saved and evicted during the scan.
    this.#addRecent(found, filters, Math.max(found.from, this.#cache.pinnedFrom), Number.POSITIVE_INFINITY)
    for (const filter of filters.wildcards) {
      if (found.isOverLimit) return
      const { visitsLeft } = found
      await this.#scan(found, filter)
      if (found.visitsLeft < 0 && visitsLeft === VISITS_MAX) this.#rememberBroad(filter)
    }
  }

  async #scan(found: Matches, filter: string): Promise<void> {
    const levels = filter.split('/')
    const fixed = levels.slice(0, levels.findIndex(isWildcard))
    let from = fixed.join('/')
    const to = fixed.length === 0 ? undefined : from + AFTER_SEPARATOR
    for (let limit: number = PAGE_ROWS.min; !found.isOverLimit; ) {
      const page = await this.#rows.scan(from, to, limit)
      found.visitsLeft -= Math.max(page.length, PAGE_ROWS.min)
      for (const row of page) if (matches(filter, row.name)) found.add(row)
      if (page.length < limit) return
      const target = seekTarget(levels, (page.at(-1) as TopicRow).name)
      const isLargeSubtree = target !== undefined && target === seekTarget(levels, (page[limit / 2] as TopicRow).name)
      limit = isLargeSubtree ? PAGE_ROWS.min : Math.min(2 * limit, PAGE_ROWS.max)
      from = target ?? nameAfter(page)
    }
  }

  #rememberBroad(filter: string): void {
    if (this.#broadLength > BROAD_LENGTH_MAX) this.forgetBroadFilters()
    this.#broad = (this.#broad ?? new Set<string>()).add(filter)
    this.#broadLength += filter.length
  }
}

function addFromTrie(found: Matches, filters: FilterSet, trie: TopicTrie): void {
  for (const filter of filters.wildcards) {
    const matching = trie.match(filter, found.visitsLeft)
    found.visitsLeft -= matching?.length ?? Number.POSITIVE_INFINITY
    if (matching === undefined) return
    for (const topic of matching) found.add(topic)
  }
}

/** A later name such that nothing between `name` and it matches the filter; undefined when the very next name could. */
function seekTarget(filterLevels: readonly string[], name: string): string | undefined {
  let parent = ''
  for (const [at, level] of name.split('/').entries()) {
    const wanted = filterLevels[at]
    if (wanted === '#') return undefined
    if (wanted !== '+' && wanted !== level) {
      // Siblings such as 'a-b' sort between 'a' and 'a/b'.
      const targets = wanted === undefined ? [] : [parent + wanted, `${parent}${wanted}/`]
      return targets.find((target) => Buffer.from(target).compare(Buffer.from(name)) > 0) ?? parent.slice(0, -1) + AFTER_SEPARATOR
    }
    parent += `${level}/`
  }
  return undefined
}

const isWildcard = (level: string): boolean => level === '+' || level === '#'

const lastOf = (topics: readonly TopicRow[]): Position => topics.reduce((highest, { last }) => Math.max(highest, last), -1)
