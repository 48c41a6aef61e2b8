// SPDX-License-Identifier: Apache-2.0
// Removes the topics whose records all precede the start of a log. The cache knows its own oldest topics; the others are found by a
// sweep over the rows, which spans many rounds in a large log (D-1072).
import type { Position } from '#contract/client/engine-client'
import { nameAfter } from '../store/topic-rows.ts'
import type { StripeStore } from '../stripe-machine.ts'
import type { Topic } from '../topic/topic.ts'

/** Cached topics removed in one write. */
const TOPICS_STEP = 1024
/** The rows that a round sweeps, and the further rows for each expired topic, so that the sweep keeps up with any rate of expiry. */
const ROUND_ROWS = 8192
const ROWS_PER_EXPIRED = 8

/** Valid until the log's state is replaced. */
export class TopicExpiry {
  readonly #store: StripeStore
  /** No topic has a last position before this one, as of the last full sweep. */
  #lowestLast: Position = 0
  #sweep: { next: string; lowestLast: Position } | undefined

  constructor(store: StripeStore) {
    this.#store = store
  }

  /** Runs one round on a log whose stored records are in [start, end). Polls `stopped` between steps. */
  async run(start: Position, end: Position, stopped: () => boolean): Promise<void> {
    const { dictionary } = this.#store
    while (!stopped()) {
      const expired = dictionary.cachedBefore(start, TOPICS_STEP)
      if (expired.length === 0) break
      await this.#remove(expired, start)
    }
    if (!dictionary.isFullyCached && start > this.#lowestLast) await this.#sweepRows(start, end, stopped)
  }

  async #sweepRows(start: Position, end: Position, stopped: () => boolean): Promise<void> {
    const sweep = this.#sweep ?? { next: '', lowestLast: end }
    this.#sweep = sweep
    let rowsLeft = ROUND_ROWS
    for await (const page of this.#store.log.topics.pages(sweep.next)) {
      if (rowsLeft <= 0 || stopped()) return
      const expired = page.filter(({ last }) => last < start)
      const removed = expired.length === 0 ? 0 : await this.#remove(expired, start)
      // A row that looked expired but was stale has an unknown last position.
      if (removed < expired.length) sweep.lowestLast = Math.min(sweep.lowestLast, start)
      for (const { last } of page) if (last >= start) sweep.lowestLast = Math.min(sweep.lowestLast, last)
      sweep.next = nameAfter(page)
      rowsLeft += ROWS_PER_EXPIRED * removed - page.length
    }
    this.#lowestLast = sweep.lowestLast
    this.#sweep = undefined
  }

  #remove(topics: readonly Topic[], start: Position): Promise<number> {
    const names = topics.map(({ name }) => name)
    return this.#store.writer.removeTopics(names, start)
  }
}
