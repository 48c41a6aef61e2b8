// SPDX-License-Identifier: Apache-2.0
// Removes the topics whose records all precede the start of a log. The cache knows its own oldest topics; the others are found by a
// sweep over the rows, which spans many rounds in a large log (D-1072). The sweep also finds the topics that thinning has emptied.
import type { Position } from '#contract/client/engine-client'
import { nameAfter } from '../store/topic-rows.ts'
import type { StripeStore } from '../stripe-machine.ts'
import type { Topic, TopicRow } from '../topic/topic.ts'
import { hasLeftPrefix } from './prefix-thinning.ts'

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
    const { dictionary, prefix } = this.#store
    while (!stopped()) {
      const expired = dictionary.cachedBefore(start, TOPICS_STEP)
      if (expired.length === 0) break
      await this.#remove(expired, start)
    }
    if ((!dictionary.isFullyCached || !prefix.isEmpty) && prefix.end > this.#lowestLast) await this.#sweepRows(start, end, stopped)
  }

  async #sweepRows(start: Position, end: Position, stopped: () => boolean): Promise<void> {
    const sweep = this.#sweep ?? { next: '', lowestLast: end }
    this.#sweep = sweep
    const before = this.#store.prefix.end
    let rowsLeft = ROUND_ROWS
    for await (const page of this.#store.log.topics.pages(sweep.next)) {
      if (rowsLeft <= 0 || stopped()) return
      const expired = await this.#expiredIn(page, start, before)
      const removed = expired.length === 0 ? 0 : await this.#remove(expired, before)
      // A row that looked expired but stays has an unknown last position, or records in the kept prefix.
      if (removed < page.filter(({ last }) => last < before).length) sweep.lowestLast = Math.min(sweep.lowestLast, start)
      for (const { last } of page) if (last >= before) sweep.lowestLast = Math.min(sweep.lowestLast, last)
      sweep.next = nameAfter(page)
      rowsLeft += ROWS_PER_EXPIRED * removed - page.length
    }
    this.#lowestLast = sweep.lowestLast
    this.#sweep = undefined
  }

  /** The topics that have no records before `before`, and whose rows show none after it. */
  async #expiredIn(rows: readonly TopicRow[], start: Position, before: Position): Promise<readonly TopicRow[]> {
    const old = rows.filter(({ last }) => last < before)
    if (before === start) return old
    const expired: TopicRow[] = []
    // The row of a cached topic may be stale.
    for (const row of (await this.#store.dictionary.findAll(old.map(({ name }) => name))).values())
      if (row.last < start || (row.last < before && (await hasLeftPrefix(this.#store, row.id, row.name)))) expired.push(row)
    return expired
  }

  #remove(topics: readonly Topic[], start: Position): Promise<number> {
    const names = topics.map(({ name }) => name)
    return this.#store.writer.removeTopics(names, start)
  }
}
