// SPDX-License-Identifier: Apache-2.0
// Measures a view, the records of a log that match a filter. Offsets alone cannot: the log also holds other topics' messages and expired
// ones, which consumers never get.

import { LoopShare } from '#base/async/loop-share'
import { correctedDeadline } from '#base/clock-correction'
import { RoundCache } from '#base/collection/round-cache'
import { type Clock, expiryTime } from '#base/port/clock'
import type { EngineClient, LogId, Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { ScanBudget } from './scan-budget.ts'

const PAGE = { bytesMax: 256 * 1024, recordsMax: 4096 } as const
/** Pages that one count reads. The next count from the same offset continues where it stopped. */
const COUNT_PAGES_MAX = 8
/** Cached results besides those of the lag gauges. */
const CACHE_SPARE = 5_000
const NEVER = Number.POSITIVE_INFINITY

/** The unexpired messages found between some offset and `next`. */
interface Tally {
  readonly next: Position
  readonly count: number
  readonly firstExpiryMs: number
  readonly last?: { readonly end: Position; readonly expiryMs: number } | undefined
}

export interface MessageCount {
  readonly messages: number
  readonly isEstimate: boolean
}

/** Methods reject if the log read fails. With a budget, they estimate what they cannot read within it. */
export class ViewScanner {
  readonly #clock: Clock
  readonly #store: Pick<EngineClient, 'read'>
  readonly #share: LoopShare
  /** By log and filter: no message is left between `last` and `next`. */
  readonly #ends = new RoundCache<string, Pick<Tally, 'next' | 'last'>>(CACHE_SPARE)
  readonly #counts = new RoundCache<string, Tally>(CACHE_SPARE)

  constructor(clock: Clock, store: Pick<EngineClient, 'read'>) {
    this.#clock = clock
    this.#store = store
    this.#share = new LoopShare(clock)
  }

  /** Called before each round of the lag gauges, so that all results of a round stay cached for the next. */
  startRound(): void {
    this.#ends.startRound()
    this.#counts.startRound()
  }

  /** The offset after the last unexpired message in [first, end), or `first`. Searches backwards in growing steps. */
  async reachableEnd(log: LogId, filter: string, first: Position, end: Position, budget?: ScanBudget): Promise<Position> {
    const key = `${log} ${filter}`
    const cached = this.#ends.get(key)
    const known = cached !== undefined && cached.next <= end ? cached : undefined
    let last = (await this.#lastIn(log, filter, Math.max(first, known?.next ?? 0), end, budget)) ?? known?.last
    if (typeof last === 'object' && last.expiryMs <= expiryTime(this.#clock))
      last = await this.#lastIn(log, filter, first, last.end, budget)
    if (last === 'spent') return end
    this.#ends.set(key, { next: end, last })
    return Math.max(first, last?.end ?? 0)
  }

  /** Unexpired messages in [from, end). A long backlog is extrapolated from the part counted so far. */
  async count(log: LogId, filter: string, from: Position, end: Position, budget?: ScanBudget): Promise<MessageCount> {
    const key = `${log} ${from} ${filter}`
    const known = this.#counts.get(key)
    let tally = known !== undefined && known.next <= end && known.firstExpiryMs > expiryTime(this.#clock) ? known : emptyAt(from)
    for (let left = COUNT_PAGES_MAX; left > 0 && tally.next < end; left--) {
      const read = await this.#readPage(log, filter, tally, end, budget)
      if (read === undefined) break
      tally = read
    }
    this.#counts.set(key, tally)
    if (tally.next >= end) return { messages: tally.count, isEstimate: false }
    const density = tally.next > from ? tally.count / (tally.next - from) : 1
    return { messages: Math.max(1, Math.round(density * (end - from))), isEstimate: true }
  }

  async #lastIn(log: LogId, filter: string, first: Position, end: Position, budget?: ScanBudget): Promise<Tally['last'] | 'spent'> {
    for (let to = end, step = 1; to > first; to -= step, step *= 4) {
      let tally = emptyAt(Math.max(first, to - step))
      while (tally.next < to) {
        const read = await this.#readPage(log, filter, tally, to, budget)
        if (read === undefined) return 'spent'
        tally = read
      }
      if (tally.last !== undefined) return tally.last
    }
    return undefined
  }

  async #readPage(log: LogId, filter: string, tally: Tally, to: Position, budget: ScanBudget | undefined): Promise<Tally | undefined> {
    await this.#share.enter()
    const from = tally.next
    const request = { log, from, filters: [filter], ...PAGE, recordsMax: Math.min(PAGE.recordsMax, to - from) }
    const page = await (budget === undefined ? this.#store.read(request) : budget.read(this.#store, request))
    if (page === undefined) return undefined
    const nowMs = expiryTime(this.#clock)
    const cursor = new RecordCursor()
    let { count, firstExpiryMs, last } = tally
    for (const batch of page.batches) {
      cursor.reset(batch)
      while (cursor.next() && cursor.position < to) {
        const expiryMs = correctedDeadline(this.#clock, cursor.expiryMs) || NEVER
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
