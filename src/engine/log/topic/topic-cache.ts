// SPDX-License-Identifier: Apache-2.0
// The most recently written topics of a log, linked in order of their last position. The oldest is evicted first, so the cache alone
// can tell which topics have records after a recent position.
import type { Position } from '#contract/client/engine-client'
import type { TopicRow } from './topic.ts'
import type { Shrinkable, TopicBudget } from './topic-budget.ts'
import { TopicTrie } from './topic-trie.ts'

/** The estimated heap of a cached topic with its map entries, and of a trie branch. */
const TOPIC_BYTES = 200
const BRANCH_BYTES = 280

export const cachedBytesOf = (name: string): number => TOPIC_BYTES + 2 * name.length

/** Mutable, owned by its cache. */
export class CachedTopic implements TopicRow {
  readonly id: number
  readonly name: string
  last: Position
  /** The value of `last` in the topic's row. */
  savedLast: Position
  newer: CachedTopic | undefined
  older: CachedTopic | undefined

  constructor(id: number, name: string, last: Position, savedLast: Position) {
    this.id = id
    this.name = name
    this.last = last
    this.savedLast = savedLast
  }
}

export class TopicCache implements Shrinkable {
  /** Topics with a last position from here on may have stale rows, and are not evicted. */
  pinnedFrom: Position = 0
  /** An eviction was refused because of `pinnedFrom`. Reset by the owner. */
  isBlocked = false
  readonly #budget: TopicBudget
  readonly #byName = new Map<string, CachedTopic>()
  readonly #byId = new Map<number, CachedTopic>()
  #trie: TopicTrie | undefined = new TopicTrie()
  #completeFrom: Position = 0
  #newest: CachedTopic | undefined
  #oldest: CachedTopic | undefined
  /** The topic that was last linked out of order, unless it has moved since. */
  #hint: CachedTopic | undefined
  #topicBytes = 0
  #bytes = 0

  constructor(budget: TopicBudget) {
    this.#budget = budget
  }

  get size(): number {
    return this.#byName.size
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Every topic with records at or after this position is cached. */
  get completeFrom(): Position {
    return this.#completeFrom
  }

  /** Indexes all topics of the log. Undefined once they have outgrown the cache. */
  get trie(): TopicTrie | undefined {
    return this.#trie
  }

  byName(name: string): CachedTopic | undefined {
    return this.#byName.get(name)
  }

  byId(id: number): CachedTopic | undefined {
    return this.#byId.get(id)
  }

  /** The iterator stays valid while topics are added and removed. */
  all(): Iterable<CachedTopic> {
    return this.#byId.values()
  }

  /** Topics with a last position at or after `from`, the most recent first. */
  *recent(from: Position): IterableIterator<CachedTopic> {
    for (let topic = this.#newest; topic !== undefined && topic.last >= from; topic = topic.older) yield topic
  }

  /** Up to `countMax` topics with a last position before `position`. */
  before(position: Position, countMax: number): readonly CachedTopic[] {
    const found: CachedTopic[] = []
    for (let topic = this.#oldest; topic !== undefined && topic.last < position && found.length < countMax; topic = topic.newer)
      found.push(topic)
    return found
  }

  /** Replaces the content. Without `completeFrom`, these are all topics of the log. */
  reset(topics: readonly CachedTopic[], completeFrom?: Position): void {
    this.#byName.clear()
    this.#byId.clear()
    this.#trie = completeFrom === undefined ? new TopicTrie() : undefined
    this.#completeFrom = completeFrom ?? 0
    this.#newest = this.#oldest = this.#hint = undefined
    this.#topicBytes = 0
    this.#account()
    for (const topic of topics.toSorted((a, b) => a.last - b.last || a.id - b.id)) this.add(topic)
  }

  add(topic: CachedTopic): void {
    this.#byName.set(topic.name, topic)
    this.#byId.set(topic.id, topic)
    this.#trie?.add(topic)
    this.#link(topic)
    this.#topicBytes += cachedBytesOf(topic.name)
    this.#account()
  }

  raise(topic: CachedTopic, last: Position): void {
    topic.last = last
    if (this.#newest === topic) return
    this.#unlink(topic)
    this.#link(topic)
  }

  remove(topic: CachedTopic): void {
    this.#unlink(topic)
    this.#byName.delete(topic.name)
    this.#byId.delete(topic.id)
    this.#trie?.remove(topic)
    this.#topicBytes -= cachedBytesOf(topic.name)
    this.#account()
  }

  shrink(bytes: number): boolean {
    const before = this.#bytes
    this.#trie = undefined
    this.#account()
    for (let topic = this.#oldest; topic?.newer !== undefined && before - this.#bytes < bytes; topic = this.#oldest) {
      this.isBlocked = topic.last >= this.pinnedFrom
      if (this.isBlocked) break
      this.#completeFrom = Math.max(this.#completeFrom, topic.last + 1)
      this.remove(topic)
    }
    return this.#bytes < before
  }

  #account(): void {
    const bytes = this.#topicBytes + BRANCH_BYTES * (this.#trie?.branches ?? 0)
    this.#budget.charge(bytes - this.#bytes)
    this.#bytes = bytes
    if (this.size > 1) this.#budget.join(this)
    else this.#budget.leave(this)
  }

  #link(topic: CachedTopic): void {
    let older = this.#newest
    if (older !== undefined && older.last > topic.last) {
      older = this.#lastUpTo(topic.last)
      this.#hint = topic
    }
    const newer = older === undefined ? this.#oldest : older.newer
    topic.older = older
    topic.newer = newer
    if (older === undefined) this.#oldest = topic
    else older.newer = topic
    if (newer === undefined) this.#newest = topic
    else newer.older = topic
  }

  /** Only backfilled topics are linked out of order. They arrive ascending, so the search continues from the previous one. */
  #lastUpTo(last: Position): CachedTopic | undefined {
    let found = this.#hint !== undefined && this.#hint.last <= last ? this.#hint : undefined
    for (let next = found ?? this.#oldest; next !== undefined && next.last <= last; next = next.newer) found = next
    return found
  }

  #unlink(topic: CachedTopic): void {
    if (this.#hint === topic) this.#hint = topic.older
    if (topic.newer !== undefined) topic.newer.older = topic.older
    else this.#newest = topic.older
    if (topic.older !== undefined) topic.older.newer = topic.newer
    else this.#oldest = topic.newer
    topic.newer = topic.older = undefined
  }
}
