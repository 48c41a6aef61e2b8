// SPDX-License-Identifier: Apache-2.0
// The read loop of consumers that never switch to live delivery: pages, credit, retries, and losses to retention.
import { Backoff } from '#base/async/backoff'
import { CoalescedCall } from '#base/async/coalesced-call'
import type { Semaphore } from '#base/async/semaphore'
import { Sleeper } from '#base/async/sleep'
import { isPlatformError, type PlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { EngineClient, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import { lossBefore } from '#contract/client/page-reader'

const PAGE_BYTES = 256 * 1024
const RETRY = { initialMs: 10, maxMs: 1_000 }

export interface FollowerDeps {
  readonly clock: Pick<Clock, 'after'>
  readonly store: Pick<EngineClient, 'read' | 'extent'>
  /** Limits the pages that several followers read and take at a time. */
  readonly reads: Semaphore | undefined
}

/** Where to continue, or a function that finds out after the page has released its slot in `reads`. */
export type PageOutcome = Position | (() => Promise<Position>)

export interface FollowerSink {
  /** The pause after each round of reads, which bounds the cost of a log that commits often. */
  readonly pauseMs?: number
  hasCredit(): boolean
  request(): Pick<ReadRequest, 'filters' | 'recordsMax' | 'reader'> & { readonly bytesMax?: number }
  /** Where to stop reading. Defaults to the end of the log. */
  end?(): Position
  /** Precedes each round of reads up to `end`. */
  prepare?(end: Position): Promise<void>
  /** The page may have records before `from` and beyond `end`. Continuing at `from` repeats the read after a backoff. */
  take(page: ReadResult, from: Position, end: Position): Promise<PageOutcome>
  /** Retention removed `count` unread records. */
  lost(count: number): void
  /** The step is repeated after a backoff, unless the sink stops the follower. */
  failed(error: PlatformError): void
  /** The follower has reached the end, run out of credit, or stopped. */
  idle?(): void
}

export class LogFollower {
  /** The next position to read. The sink may set it before the first read. */
  next: Position
  readonly #deps: FollowerDeps
  readonly #log: LogId
  readonly #sink: FollowerSink
  readonly #sleeper: Sleeper
  readonly #rounds = new CoalescedCall(() => this.#readRound())
  #isRunning = false
  #isStopped = false

  constructor(deps: FollowerDeps, log: LogId, next: Position, sink: FollowerSink) {
    this.#deps = deps
    this.#log = log
    this.next = next
    this.#sink = sink
    this.#sleeper = new Sleeper(deps.clock)
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  get isBehind(): boolean {
    return !this.#isStopped && this.next < this.#end
  }

  /** Call when the log may have grown, or the sink has new credit. Never calls the sink synchronously. */
  wake(): void {
    if (!this.#isRunning) void this.#follow()
  }

  /** Reads up to the current end, as far as the sink takes the records. Rejects instead of retrying. */
  drain(): Promise<void> {
    return this.#rounds.join()
  }

  stop(): void {
    this.#isStopped = true
    this.#sleeper.wake()
  }

  get #end(): Position {
    return this.#sink.end?.() ?? this.#deps.store.extent(this.#log).end
  }

  async #follow(): Promise<void> {
    const sink = this.#sink
    const backoff = new Backoff(RETRY)
    this.#isRunning = true
    await undefined
    while (sink.hasCredit() && this.isBehind) {
      const from = this.next
      await this.drain().catch((error: unknown) => {
        if (!isPlatformError(error)) throw error
        if (!this.#isStopped) sink.failed(error)
      })
      if (this.next > from) backoff.reset()
      const pauseMs = this.next > from ? sink.pauseMs : backoff.next()
      if (pauseMs !== undefined && !this.#isStopped && sink.hasCredit()) await this.#sleeper.sleep(pauseMs)
    }
    this.#isRunning = false
    sink.idle?.()
  }

  async #readRound(): Promise<void> {
    const end = this.#end
    const read = (): Promise<PageOutcome> => this.#readPage(this.next, end)
    await this.#sink.prepare?.(end)
    while (this.next < end) {
      const from = this.next
      const outcome = await (this.#deps.reads?.run(read) ?? read())
      if (this.#isStopped) return
      this.next = typeof outcome === 'number' ? outcome : await outcome()
      if (this.next === from) return
    }
  }

  async #readPage(from: Position, end: Position): Promise<PageOutcome> {
    const sink = this.#sink
    if (this.#isStopped || !sink.hasCredit()) return from
    const { bytesMax = PAGE_BYTES, ...request } = sink.request()
    if (request.filters.length === 0) return await sink.take({ batches: [], from, next: end, atEnd: true }, from, end)
    const page = await this.#deps.store.read({ ...request, log: this.#log, from, bytesMax: Math.min(bytesMax, PAGE_BYTES) })
    if (this.#isStopped) return from
    const lost = (page.removed ?? 0) + (lossBefore(page, from)?.records ?? 0)
    if (lost > 0) sink.lost(lost)
    return await sink.take(page, from, end)
  }
}
