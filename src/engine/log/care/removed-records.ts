// SPDX-License-Identifier: Apache-2.0
// What was removed from a log, so that a reader whose cursor lies before it, or in it, is told how many records it lacks.
// In memory and bounded: after a restart, or that many removals later, a reader is told less than it has lost in the middle of a log, and of its beginning no more than a limit.
import type { Position } from '#contract/client/engine-client'
import type { Loss } from '#contract/client/loss'
import type { FilterSet } from '../read/filter-set.ts'

/** Topics of removals that are remembered; older ones are forgotten. */
const TOPICS_MAX = 65_536

interface Removal {
  /** The records were among those of [base, end). */
  readonly base: Position
  readonly end: Position
  readonly topics: readonly string[]
  /** Of all these topics together. */
  readonly records: number
  readonly isExact: boolean
}

export class RemovedRecords {
  #removals: Removal[] = []
  #topicCount = 0
  /** No removal reaches further: most reads begin behind all of them. */
  #end: Position = 0
  /** What was removed from the beginning of the log is remembered from here on. */
  #knownFrom: Position = 0

  /** The log begins at `start`; nothing is known of what was before. */
  begin(start: Position): void {
    this.#knownFrom = start
  }

  /** So many records of a topic that somebody may be owed. */
  note(base: Position, end: Position, topic: string, records: number): void {
    this.#add({ base, end, topics: [topic], records, isExact: true })
  }

  /** All that there was of these topics. To count the records of each would cost a read for every chunk that grows old. */
  noteAll(base: Position, end: Position, topics: readonly string[]): void {
    const last = this.#removals.at(-1)
    if (last?.end === base && !last.isExact && topics.length === 1 && last.topics.length === 1 && last.topics[0] === topics[0])
      this.#removals[this.#removals.length - 1] = { ...last, end, records: end - last.base }
    else this.#add({ base, end, topics, records: end - base, isExact: false })
    this.#end = Math.max(this.#end, end)
  }

  /**
   * Removed records of matching topics in [from, to). Of a stretch that lies in it only in part, as many as can be: rather too many than a loss that
   * nobody is told of (Q20).
   */
  count(filters: Pick<FilterSet, 'matches'>, from: Position, to: Position): number {
    return this.#count(filters, from, to).records
  }

  /** The same for [from, to) before the beginning of the log. */
  lossBefore(filters: FilterSet, from: Position, to: Position): Loss {
    const { records, isExact } = this.#count(filters, from, to)
    const unknown = Math.max(0, Math.min(to, this.#knownFrom) - from)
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
