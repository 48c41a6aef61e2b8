// SPDX-License-Identifier: Apache-2.0
// Finds the retained messages whose records retention removed before a reader got to them (D-2990).
import { slicesOf } from '#base/collection/slices'
import { type Clock, expiryTime } from '#base/port/clock'
import type { LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { RetainedValue } from '#contract/client/meta-client'
import { PageReader } from '#contract/client/page-reader'
import type { ShardStore } from '#messaging'
import { type RetainedStore, retainedBefore, retainedOf } from './retained-before.ts'

const CONCURRENT_LOOKUPS = 32

interface GapDeps {
  readonly clock: Clock
  readonly store: Pick<ShardStore, 'describe' | 'extent'>
  readonly retained: RetainedStore
}

/** A log's retained messages before `end` that the reader has yet to pass, newest first. */
interface RetainedIndex {
  readonly end: Position
  readonly entries: Pick<RetainedValue, 'topic' | 'position'>[]
}

export class RetainedInGaps {
  readonly #deps: GapDeps
  /** A topic's own limit can leave gaps in every page of a backlog, so one scan serves them all. */
  readonly #indexes = new Map<LogId, RetainedIndex>()

  constructor(deps: GapDeps) {
    this.#deps = deps
  }

  /** Yields the retained messages that `page` lacks, in log order. After a rejection, the same read yields them again. */
  async *missingFrom(request: ReadRequest, page: ReadResult): AsyncIterable<readonly RetainedValue[]> {
    const { log, from } = request
    const { clock, retained } = this.#deps
    if (page.next > (this.#indexes.get(log)?.end ?? 0)) this.#indexes.delete(log)
    if (page.from <= from && page.removed === undefined) return
    const { entries } = this.#indexes.get(log) ?? (await this.#scan(request, page.next))
    const present = new Set<Position>()
    for (const reader = new PageReader(page.batches); reader.next(from); ) present.add(reader.record.position)
    const ahead = entries.findLastIndex(({ position }) => position >= page.next) + 1
    const missing = entries.slice(ahead).filter(({ position }) => position >= from && !present.has(position))
    for (const slice of slicesOf(missing.reverse(), CONCURRENT_LOOKUPS)) {
      const values = await Promise.all(slice.map(({ topic }) => retainedOf(retained, topic, expiryTime(clock))))
      // The reader will get to a message that has replaced the indexed one.
      yield values.flatMap((value, at) => (value?.log === log && value.position === slice[at]?.position ? value : []))
    }
    entries.length = ahead
  }

  async #scan({ log, from, filters }: ReadRequest, next: Position): Promise<RetainedIndex> {
    const index: RetainedIndex = { end: Math.max(next, this.#deps.store.extent(log).end), entries: [] }
    for await (const values of retainedBefore(this.#deps, filters, new Map([[log, index.end]])))
      for (const { log: holder, topic, position } of values) if (holder === log && position >= from) index.entries.push({ topic, position })
    index.entries.sort((a, b) => b.position - a.position)
    this.#indexes.set(log, index)
    return index
  }
}
