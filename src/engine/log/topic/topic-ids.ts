// SPDX-License-Identifier: Apache-2.0
// Assigns the ids of a log's new topics. Ids have 32 bits, and a fleet that makes a topic for each message uses them all within months. They
// then begin again at 0, and skip those whose topics still exist.
import { must } from '#base/assert'
import type { TopicRows } from '../store/topic-rows.ts'

const ID_END = 2 ** 32
const SCAN_ROWS = 1024

/** The unused ids [from, to). */
interface FreeRange {
  from: number
  readonly to: number
}

export class TopicIds {
  readonly #rows: Pick<TopicRows, 'fromId'>
  /** In the order of assignment. */
  #free: FreeRange[] = [{ from: 0, to: ID_END }]
  #freeCount = ID_END
  /** Where the search for more free ids continues. */
  #searchedTo = 0

  constructor(rows: Pick<TopicRows, 'fromId'>) {
    this.#rows = rows
  }

  /** Where a restart continues. */
  get next(): number {
    return this.#free[0]?.from ?? this.#searchedTo
  }

  /** How many ids can be assigned without `reserve`. */
  get available(): number {
    return this.#freeCount
  }

  restore(next: number, topicCount: number): void {
    this.#free = topicCount === 0 ? [{ from: next, to: ID_END }] : []
    this.#freeCount = topicCount === 0 ? ID_END - next : 0
    this.#searchedTo = topicCount === 0 ? 0 : next
  }

  /** Makes at least `count` ids available. The store must have all topics so far. */
  async reserve(count: number): Promise<void> {
    for (let limit = 1; this.#freeCount < count; limit = SCAN_ROWS) {
      let from = this.#searchedTo
      // The ids that are already listed as free have no rows yet, and must not be listed twice.
      const end = this.#free.find((range) => range.from >= from)?.from ?? ID_END
      const used = (await this.#rows.fromId(from, limit)).map(({ id }) => id).filter((id) => id < end)
      for (const to of used.length < limit ? [...used, end] : used) {
        if (from < to) this.#free.push({ from, to })
        this.#freeCount += to - from
        from = to + 1
      }
      this.#searchedTo = Math.min(from, end) % ID_END
    }
  }

  take(): number {
    const range = must(this.#free[0], 'ids are reserved before they are assigned')
    this.#freeCount--
    if (++range.from === range.to) this.#free.shift()
    return range.from - 1
  }
}
