// SPDX-License-Identifier: Apache-2.0
// The topics of a stored log, with their ids and last positions. The last position lets a reader skip topics without new records.
// Topics are also linked in order of last position, so recent ones are found and expired ones dropped without a full scan.
import type { Position } from '#contract/client/engine-client'
import type { FilterSet } from '../read/filter-set.ts'
import { NEVER_SAVED, Topic } from './topic.ts'
import { TopicTrie } from './topic-trie.ts'

/** The number of recently active topics that are scanned before falling back to the trie. */
const RECENT_MAX = 1024
/** The maximum number of trie nodes that one search visits. */
const VISITS_MAX = 8192

export class TopicDictionary {
  readonly #byName = new Map<string, Topic>()
  readonly #byId = new Map<number, Topic>()
  #trie = new TopicTrie()
  #newest: Topic | undefined
  #oldest: Topic | undefined
  #nextId = 0
  /** The insertion hint for `touchOld`: the topic that it placed last, unless that has moved since. */
  #lastOld: Topic | undefined

  get size(): number {
    return this.#byName.size
  }

  get nextId(): number {
    return this.#nextId
  }

  byName(name: string): Topic | undefined {
    return this.#byName.get(name)
  }

  byId(id: number): Topic | undefined {
    return this.#byId.get(id)
  }

  /** Replaces everything by what was stored. */
  restore(nextId: number, stored: Iterable<{ readonly id: number; readonly name: string; readonly last: Position }>): void {
    this.#byName.clear()
    this.#byId.clear()
    this.#trie = new TopicTrie()
    this.#newest = this.#oldest = this.#lastOld = undefined
    this.#nextId = nextId
    for (const { id, name, last } of stored) this.#insert(new Topic(id, name, last, last))
    const ascending = [...this.#byName.values()].sort((a, b) => a.last - b.last || a.id - b.id)
    for (const topic of ascending) this.#link(topic)
  }

  /** Sets a topic's last position, creating the topic on first use. `last` must not precede any topic's last position. */
  touch(name: string, last: Position): Topic {
    let topic = this.#byName.get(name)
    if (topic === undefined) {
      topic = new Topic(this.#nextId++, name, last, NEVER_SAVED)
      this.#insert(topic)
      this.#link(topic)
      return topic
    }
    this.raise(topic, last)
    return topic
  }

  /** Like `touch`, for a backfilled record that may precede other topics' last positions. */
  touchOld(name: string, last: Position): Topic {
    const known = this.#byName.get(name)
    if (known !== undefined && known.last >= last) return known
    const topic = known ?? new Topic(this.#nextId++, name, last, NEVER_SAVED)
    if (known === undefined) this.#insert(topic)
    else this.#unlink(topic)
    topic.last = last
    // Backfilled records arrive in order, so the search continues from the previous insertion.
    let older = this.#lastOld !== undefined && this.#lastOld !== topic && this.#lastOld.last <= last ? this.#lastOld : undefined
    for (
      let next = older?.newer ?? (older === undefined ? this.#oldest : undefined);
      next !== undefined && next.last <= last;
      next = next.newer
    )
      older = next
    this.#linkAfter(topic, older)
    this.#lastOld = topic
    return topic
  }

  raise(topic: Topic, last: Position): void {
    topic.last = last
    if (this.#newest === topic) return
    this.#unlink(topic)
    this.#link(topic)
  }

  /**
   * The matching topics that may have records at or after `from`. Undefined when there are more than `countMax` or the search is too
   * expensive; scanning the log is then cheaper.
   */
  select(filters: FilterSet, from: Position, countMax: number): Topic[] | undefined {
    const found = new Set<Topic>()
    for (const name of filters.exact) this.#collect(found, this.#byName.get(name), from)
    if (filters.wildcards.length === 0 && !filters.all) return bounded(found, countMax)
    if (this.#collectRecent(found, filters, from)) return bounded(found, countMax)
    if (filters.all) return undefined
    let visitsLeft = VISITS_MAX
    for (const filter of filters.wildcards) {
      const matching = this.#trie.match(filter, visitsLeft)
      if (matching === undefined) return undefined
      visitsLeft -= matching.length
      for (const topic of matching) this.#collect(found, topic, from)
    }
    return bounded(found, countMax)
  }

  /** The iterator stays valid while topics are added and removed. */
  all(): Iterable<Topic> {
    return this.#byId.values()
  }

  /** Topics with a last position at or after `from`, the most recent first. */
  *recent(from: Position): IterableIterator<Topic> {
    for (let topic = this.#newest; topic !== undefined && topic.last >= from; topic = topic.older) yield topic
  }

  /** Removes the topics of which every record lies before `start`, at most `countMax` of them, and returns them. */
  removeBefore(start: Position, countMax: number): Topic[] {
    const removed: Topic[] = []
    for (let topic = this.#oldest; topic !== undefined && topic.last < start && removed.length < countMax; topic = this.#oldest) {
      this.remove(topic)
      removed.push(topic)
    }
    return removed
  }

  /** A topic that is created again gets a new id. */
  remove(topic: Topic): void {
    this.#unlink(topic)
    this.#byName.delete(topic.name)
    this.#byId.delete(topic.id)
    this.#trie.remove(topic)
  }

  #collect(found: Set<Topic>, topic: Topic | undefined, from: Position): void {
    if (topic !== undefined && topic.last >= from) found.add(topic)
  }

  /** Adds the matching topics among the recently active ones. Returns false when the scan hit its limit and may be incomplete. */
  #collectRecent(found: Set<Topic>, filters: FilterSet, from: Position): boolean {
    let left = RECENT_MAX
    for (let topic = this.#newest; topic !== undefined && topic.last >= from; topic = topic.older) {
      if (left-- === 0) return false
      if (filters.matches(topic.name)) found.add(topic)
    }
    return true
  }

  #insert(topic: Topic): void {
    this.#byName.set(topic.name, topic)
    this.#byId.set(topic.id, topic)
    this.#trie.add(topic)
  }

  #link(topic: Topic): void {
    topic.older = this.#newest
    topic.newer = undefined
    if (this.#newest !== undefined) this.#newest.newer = topic
    else this.#oldest = topic
    this.#newest = topic
  }

  /** Without `older`, the topic becomes the oldest. */
  #linkAfter(topic: Topic, older: Topic | undefined): void {
    const newer = older === undefined ? this.#oldest : older.newer
    topic.older = older
    topic.newer = newer
    if (older === undefined) this.#oldest = topic
    else older.newer = topic
    if (newer === undefined) this.#newest = topic
    else newer.older = topic
  }

  #unlink(topic: Topic): void {
    if (this.#lastOld === topic) this.#lastOld = undefined
    if (topic.newer !== undefined) topic.newer.older = topic.older
    else this.#newest = topic.older
    if (topic.older !== undefined) topic.older.newer = topic.newer
    else this.#oldest = topic.newer
    topic.newer = topic.older = undefined
  }
}

const bounded = (found: ReadonlySet<Topic>, countMax: number): Topic[] | undefined => (found.size > countMax ? undefined : [...found])
