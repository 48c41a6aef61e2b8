// SPDX-License-Identifier: Apache-2.0
// The topics that have reached a log's store, with their ids and last positions: a write-back cache over their rows (D-1070).
//
// Only the state writer changes the dictionary, one write at a time: `prefetch` if needed, then the changes and `save` in one
// synchronous step, then `onWritten`. Readers never fill the cache, and a topic is evicted only when its row is current. A reader that
// misses the cache can therefore trust the store.
import type { KvOperation } from '#base/port/kv'
import type { LevelRange, TopicChild } from '#contract/client/directory/topic-level'
import type { Position } from '#contract/client/engine-client'
import type { StoredState } from '../store/key-layout.ts'
import type { StoredLog } from '../store/stored-log.ts'
import type { TopicRows } from '../store/topic-rows.ts'
import { scanLevel } from './level-scan.ts'
import type { Topic, TopicRow } from './topic.ts'
import type { TopicBudget } from './topic-budget.ts'
import { CachedTopic, TopicCache } from './topic-cache.ts'
import { TopicIds } from './topic-ids.ts'
import { type LoadedTopics, loadTopics } from './topic-loader.ts'
import { TopicSearch } from './topic-search.ts'

/** Last positions are saved after this many runs, which bounds the chunks that a restart must scan. */
const SAVE_RUNS = 2048
/** With many active topics, a save waits for this many runs per row, so that rows remain a small part of all writes. */
const RUNS_PER_ROW = 16
/** Bounds the pinned topics and the rows of one save. */
const UNSAVED_TOPICS_MAX = 2048
/** The `savedLast` of a topic that has no row yet. */
const NEVER_SAVED = -1

export class TopicDictionary {
  readonly search: TopicSearch
  readonly #log: StoredLog
  readonly #rows: TopicRows
  readonly #budget: TopicBudget
  readonly #cache: TopicCache
  readonly #ids: TopicIds
  #size = 0
  #savedUpTo: Position = 0
  #unsavedRuns = 0
  /** Topics written since the last save or restore. */
  #unsavedTopics = 0
  /** The existing topics among those that the current write uses. Includes cached ones, which may be evicted during the lookup. */
  #prefetched: Map<string, TopicRow> | undefined
  /** Topics whose rows must be part of the current write. */
  #due: CachedTopic[] = []

  constructor(log: StoredLog, budget: TopicBudget) {
    this.#log = log
    this.#rows = log.topics
    this.#budget = budget
    this.#ids = new TopicIds(log.topics)
    this.#cache = new TopicCache(budget)
    this.search = new TopicSearch(this.#cache, log.topics)
  }

  /** The number of topics, cached or not. */
  get size(): number {
    return this.#size
  }

  get nextId(): number {
    return this.#ids.next
  }

  /** The value of `StoredState.topicsSavedUpTo` for the current write. */
  get savedUpTo(): Position {
    return this.#savedUpTo
  }

  get isFullyCached(): boolean {
    return this.#cache.size === this.#size
  }

  isCached(name: string): boolean {
    return this.#cache.byName(name) !== undefined
  }

  /** Reads what `restore` needs. The two are separate so that a log switches to a new state in one synchronous step. */
  load(state: StoredState): Promise<LoadedTopics> {
    this.release()
    return loadTopics(this.#log, state, this.#budget)
  }

  restore(state: StoredState, { count, cached, unsavedRuns }: LoadedTopics): void {
    this.#size = count
    this.#ids.restore(state.nextTopicId, count)
    this.#savedUpTo = state.topicsSavedUpTo
    this.#unsavedRuns = unsavedRuns
    this.#unsavedTopics = 0
    this.#cache.reset(cached, cached.length === count ? undefined : state.end)
    this.search.forgetBroadFilters()
    this.onWritten()
  }

  /** Returns the cache's memory to the budget, when the log's state is deleted or replaced. */
  release(): void {
    this.#cache.reset([], Number.POSITIVE_INFINITY)
  }

  async find(name: string): Promise<TopicRow | undefined> {
    return (await this.findAll([name])).get(name)
  }

  /** Unknown names are left out. */
  async findAll(names: Iterable<string>): Promise<Map<string, TopicRow>> {
    const found = new Map<string, TopicRow>()
    const missing = new Set<string>()
    for (const name of names) {
      const topic = this.#cache.byName(name)
      if (topic !== undefined) found.set(name, topic)
      else if (!this.isFullyCached) missing.add(name)
    }
    if (missing.size > 0) for (const row of await this.#rows.byNames(missing)) found.set(row.name, row)
    return found
  }

  /** Up to `limit` topics from this id on. The store must have all topics. */
  fromId(id: number, limit: number): Promise<readonly Topic[]> {
    return this.#rows.fromId(id, limit)
  }

  /** Up to `limit` topics with names in [from, to), in the order of their UTF-8 bytes. The store must have all topics. */
  async byName(from: string, to: string | undefined, limit: number): Promise<readonly TopicRow[]> {
    return (await this.#rows.scan(from, to, limit)).map((row) => this.#cache.byName(row.name) ?? row)
  }

  /** One level of the tree of the topics that `isListed` accepts. */
  level(range: LevelRange, isListed: (topic: TopicRow) => boolean): Promise<readonly TopicChild[]> {
    return scanLevel(this.#rows, range, (row) => isListed(this.#cache.byName(row.name) ?? row))
  }

  /** Names by id. Removed topics are left out. */
  async namesOf(ids: Iterable<number>): Promise<ReadonlyMap<number, string>> {
    const names = new Map<number, string>()
    const missing = new Set<number>()
    for (const id of ids) {
      const topic = this.#cache.byId(id)
      if (topic !== undefined) names.set(id, topic.name)
      else if (!this.isFullyCached) missing.add(id)
    }
    if (missing.size > 0) for (const { id, name } of await this.#rows.byIds(missing)) names.set(id, name)
    return names
  }

  /** Up to `countMax` cached topics whose records all precede `position`. */
  cachedBefore(position: Position, countMax: number): readonly TopicRow[] {
    return this.#cache.before(position, countMax)
  }

  /** Whether there are ids for a write that uses this many names. Even a cached topic needs one, if the same write removes it first. */
  hasIdsFor(nameCount: number): boolean {
    return nameCount <= this.#ids.available
  }

  /** Looks up all names that the current write uses, and reserves ids for them. Unnecessary if the names are known, and there are ids. */
  async prefetch(names: readonly string[]): Promise<void> {
    await this.#ids.reserve(names.length)
    this.#prefetched = await this.findAll(names)
  }

  /** Sets a topic's last position, creating the topic on first use. */
  touch(name: string, last: Position): CachedTopic {
    const cached = this.#cache.byName(name)
    if (cached === undefined || cached.last < this.#savedUpTo) this.#unsavedTopics++
    if (cached === undefined) return this.#admit(name, last)
    this.#cache.raise(cached, last)
    return cached
  }

  /** Like `touch`, for a backfilled record. The row is saved at once, because a restart scans only recent chunks. */
  touchOld(name: string, last: Position): Topic {
    const known = this.#current(name)
    if (known !== undefined && known.last >= last) return known
    const topic = this.touch(name, last)
    this.#due.push(topic)
    return topic
  }

  /** Removes a topic unless it has records at or after `position`. Returns whether it did. */
  removeIfBefore(name: string, position: Position, operations: KvOperation[]): boolean {
    const topic = this.#current(name)
    if (topic === undefined || topic.last >= position) return false
    const cached = this.#cache.byName(name)
    if (cached !== undefined) this.#cache.remove(cached)
    this.#prefetched?.delete(name)
    this.#size--
    this.search.forgetBroadFilters()
    operations.push(...this.#rows.removal(topic))
    return true
  }

  countRuns(runs: number): void {
    this.#unsavedRuns += runs
  }

  /** Adds the rows that belong in the current write, which stores the log up to `end`. */
  save(end: Position, operations: KvOperation[]): void {
    for (const topic of this.#due) if (this.#cache.byId(topic.id) === topic) this.#saveRow(topic, operations)
    this.#due.length = 0
    this.#prefetched = undefined
    const isDue = this.#unsavedTopics >= UNSAVED_TOPICS_MAX || this.#unsavedRuns >= Math.max(SAVE_RUNS, RUNS_PER_ROW * this.#unsavedTopics)
    if (!isDue && !this.#cache.isBlocked) return
    for (const topic of this.#cache.recent(this.#savedUpTo)) this.#saveRow(topic, operations)
    this.#savedUpTo = end
    this.#unsavedRuns = 0
    this.#unsavedTopics = 0
    this.#cache.isBlocked = false
  }

  /** The store has the rows of the current write, so their topics may be evicted. */
  onWritten(): void {
    this.#cache.pinnedFrom = this.#savedUpTo
    this.#budget.trim()
  }

  #current(name: string): TopicRow | undefined {
    return this.#cache.byName(name) ?? this.#prefetched?.get(name)
  }

  #admit(name: string, last: Position): CachedTopic {
    const row = this.#prefetched?.get(name)
    const topic = new CachedTopic(row?.id ?? this.#ids.take(), name, last, row?.last ?? NEVER_SAVED)
    this.#cache.add(topic)
    if (row === undefined) {
      this.#size++
      this.#due.push(topic)
    }
    return topic
  }

  #saveRow(topic: CachedTopic, operations: KvOperation[]): void {
    if (topic.savedLast === topic.last) return
    if (topic.savedLast === NEVER_SAVED) operations.push(this.#rows.indexEntry(topic))
    topic.savedLast = topic.last
    operations.push(this.#rows.row(topic))
  }
}
