// SPDX-License-Identifier: Apache-2.0
// A bounded, in-memory history of removals, used to report how many records a lagging reader has lost. After a restart or an overflow,
// losses in the middle of the log are underreported, and losses before its start are only an upper bound.
import type { Position } from '#contract/client/engine-client'
import type { Loss } from '#contract/client/loss'
import type { FilterSet } from '../read/filter-set.ts'

/** Bounds the history, counted in topics per removal. */
const TOPICS_MAX = 65_536

interface Removal {
  /** The removed records were in [base, end). */
  readonly base: Position
  readonly end: Position
  readonly topics: readonly string[]
  /** The total over all `topics`. */
  readonly records: number
  readonly isExact: boolean
}

export class RemovedRecords {
  #removals: Removal[] = []
  #topicCount = 0
  /** The end of the furthest removal. Most reads start after it and need no search. */
  #end: Position = 0
  /** The history of removals from the start of the log is complete from this position on. */
  #knownFrom: Position = 0

  /** Starts the history at the log's first position. */
  startAt(start: Position): void {
    this.#knownFrom = start
  }

  /** Records an exact number of removed records of one topic. */
  record(base: Position, end: Position, topic: string, records: number): void {
    this.#add({ base, end, topics: [topic], records, isExact: true })
  }

  /** Records the removal of a whole range. Counting per topic would cost a read for every expired chunk. */
  recordRange(base: Position, end: Position, topics: readonly string[]): void {
    const last = this.#removals.at(-1)
    if (last?.end === base && !last.isExact && topics.length === 1 && last.topics.length === 1 && last.topics[0] === topics[0])
      this.#removals[this.#removals.length - 1] = { ...last, end, records: end - last.base }
    else this.#add({ base, end, topics, records: end - base, isExact: false })
    this.#end = Math.max(this.#end, end)
  }

  /** Counts the removed records of matching topics in [from, to). A partial overlap is overestimated, so no loss goes unreported. */
  count(filters: Pick<FilterSet, 'matches'>, from: Position, to: Position): number {
    return this.#count(filters, from, to).records
  }

  /** Like `count`, for a range before the start of the log. What the history does not cover counts as lost, unless the topics are spared. */
  lossBefore(filters: FilterSet, from: Position, to: Position, areSpared = false): Loss {
    const { records, isExact } = this.#count(filters, from, to)
    const unknown = areSpared ? 0 : Math.max(0, Math.min(to, this.#knownFrom) - from)
    return { records: Math.min(records + unknown, to - from), isExact: isExact && unknown === 0 }
  }

  #count(filters: Pick<FilterSet, 'matches'>, from: Position, to: Position): Loss {
    let count = 0
    let isExact = true
    if (from >= this.#end) return { records: 0, isExact }
    for (const { base, end, topics, records, isExact: isCounted } of this.#removals) {
      const common = Math.min(end, to) - Math.max(base, from)
      if (common <= 0 || !topics.some((topic) => filters.matches(topic))) continue
      count += Math.min(records, common)
      isExact &&= isCounted && common === end - base
    }
    return { records: count, isExact }
  }

  #add(removal: Removal): void {
    this.#removals.push(removal)
    this.#end = Math.max(this.#end, removal.end)
    this.#topicCount += removal.topics.length
    if (this.#topicCount >= 2 * TOPICS_MAX) this.#forget()
  }

  #forget(): void {
    let count = 0
    while (this.#topicCount > TOPICS_MAX) {
      const { topics, end } = this.#removals[count++] as Removal
      this.#topicCount -= topics.length
      this.#knownFrom = Math.max(this.#knownFrom, end)
    }
    this.#removals = this.#removals.slice(count)
  }
}
