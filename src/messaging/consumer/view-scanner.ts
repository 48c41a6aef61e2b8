// SPDX-License-Identifier: Apache-2.0
// Measures a view, the records of a log that match a filter. Offsets alone cannot: the log also holds other topics' messages and expired
// ones, which consumers never get.
import { LoopShare } from '#base/async/loop-share'
import { type Clock, expiryTime } from '#base/port/clock'
import type { EngineClient, LogId, Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'

const PAGE = { bytesMax: 256 * 1024, recordsMax: 4096 } as const
/** Pages that one count reads. The next count from the same offset continues where it stopped. */
const COUNT_PAGES_MAX = 8
const CACHED_MAX = 10_000
const NEVER = Number.POSITIVE_INFINITY

/** The unexpired messages found between some offset and `next`. */
interface Tally {
  readonly next: Position
  readonly count: number
  readonly firstExpiryMs: number
  readonly last?: { readonly end: Position; readonly expiryMs: number } | undefined
}

/** Methods reject if the log read fails. */
export class ViewScanner {
  readonly #clock: Clock
  readonly #store: Pick<EngineClient, 'read'>
  readonly #share: LoopShare
  /** By log and filter: no message is left between `last` and `next`. */
  readonly #ends = new Map<string, Pick<Tally, 'next' | 'last'>>()
  readonly #counts = new Map<string, Tally>()

  constructor(clock: Clock, store: Pick<EngineClient, 'read'>) {
    this.#clock = clock
    this.#store = store
    this.#share = new LoopShare(clock)
  }

  /** The offset after the last unexpired message in [first, end), or `first`. Searches backwards in growing steps. */
  async reachableEnd(log: LogId, filter: string, first: Position, end: Position): Promise<Position> {
    const key = `${log} ${filter}`
    const cached = this.#ends.get(key)
    const known = cached !== undefined && cached.next <= end ? cached : undefined
    let last = (await this.#lastIn(log, filter, Math.max(first, known?.next ?? 0), end)) ?? known?.last
    if (last !== undefined && last.expiryMs <= expiryTime(this.#clock)) last = await this.#lastIn(log, filter, first, last.end)
    remember(this.#ends, key, { next: end, last })
    return Math.max(first, last?.end ?? 0)
  }

  /** Unexpired messages in [from, end). A long backlog is extrapolated from the part counted so far. */
  async count(log: LogId, filter: string, from: Position, end: Position): Promise<number> {
    const key = `${log} ${from} ${filter}`
    const known = this.#counts.get(key)
    let tally = known !== undefined && known.next <= end && known.firstExpiryMs > expiryTime(this.#clock) ? known : emptyAt(from)
    for (let left = COUNT_PAGES_MAX; left > 0 && tally.next < end; left--) tally = await this.#readPage(log, filter, tally, end)
    remember(this.#counts, key, tally)
    return tally.next >= end ? tally.count : Math.max(1, Math.round((tally.count * (end - from)) / (tally.next - from)))
  }

  async #lastIn(log: LogId, filter: string, first: Position, end: Position): Promise<Tally['last']> {
    for (let to = end, step = 1; to > first; to -= step, step *= 4) {
      let tally = emptyAt(Math.max(first, to - step))
      while (tally.next < to) tally = await this.#readPage(log, filter, tally, to)
      if (tally.last !== undefined) return tally.last
    }
    return undefined
  }

  async #readPage(log: LogId, filter: string, tally: Tally, to: Position): Promise<Tally> {
    await this.#share.enter()
    const from = tally.next
    const page = await this.#store.read({ log, from, filters: [filter], ...PAGE, recordsMax: Math.min(PAGE.recordsMax, to - from) })
    const nowMs = expiryTime(this.#clock)
    const cursor = new RecordCursor()
    let { count, firstExpiryMs, last } = tally
    for (const batch of page.batches) {
      cursor.reset(batch)
      while (cursor.next() && cursor.position < to) {
        const expiryMs = cursor.expiryMs || NEVER
        if (cursor.position < from || expiryMs <= nowMs) continue
        count++
        firstExpiryMs = Math.min(firstExpiryMs, expiryMs)
        last = { end: cursor.position + 1, expiryMs }
      }
    }
    return { next: page.atEnd ? to : Math.min(page.next, to), count, firstExpiryMs, last }
  }
}

const emptyAt = (next: Position): Tally => ({ next, count: 0, firstExpiryMs: NEVER })

function remember<Value>(cache: Map<string, Value>, key: string, value: Value): void {
  if (cache.size >= CACHED_MAX) cache.clear()
  cache.set(key, value)
}
