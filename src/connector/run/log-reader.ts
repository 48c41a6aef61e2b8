// SPDX-License-Identifier: Apache-2.0
// Reads the logs for a sink connector, with backpressure from its buffer. The reader does not subscribe, so connectors add no cost
// to publishing. It reads when any log has grown, and less often while it finds nothing.

import { CoalescedCall } from '#base/async/coalesced-call'
import { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { RateLimitedLog } from '#base/rate-limited-log'
import { matches } from '#base/topic-filter'
import type { LogDescription, LogId, Position, ReaderPositions, ReadResult } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import { readLimit } from '#contract/client/stripe-lineage'
import { authorOf } from '#contract/record/record-author'
import { LogFollower, type ShardStore } from '#messaging'
import { type Offsets, PassedRecords } from '../link/cursor.ts'
import { type InputCounts, sumInputs } from './input-counts.ts'
import { LogProgress } from './log-progress.ts'
import type { CatchUp } from './progress-store.ts'
import { type RecordContext, StoredRecord } from './stored-record.ts'

export interface ReadStore
  extends Pick<ShardStore, 'logs' | 'describe' | 'extent' | 'read'>,
    Partial<Pick<ShardStore, 'heldBack' | 'onceGrown'>> {
  /** Absent for the audit log, which is never split. */
  readonly lineage?: ShardStore['lineage'] | undefined
  /** Set by a store whose `onceGrown` also reports new logs, so that it needs fewer polls. */
  readonly idlePollMs?: number
}

export interface ReaderOwner {
  /** Free buffer capacity. */
  readonly freeBytes: number
  /** The next record of a log that matches the filters. The reader waits for a returned promise. */
  take(record: StoredRecord): Promise<void> | undefined
  /** Called after the last record of a page. */
  endPage(): void
  /** Retention removed `count` unread records. */
  lost(count: number, log: LogId): void
}

interface ReaderOptions {
  readonly name: string
  readonly filters: readonly string[]
  readonly frame: RecordContext
  readonly catchUp?: CatchUp | undefined
  /** If set, only these logs are read, up to these offsets. */
  readonly ends?: Offsets | undefined
}

/** The pause between two rounds of reads doubles while they find nothing. */
const PAUSE_MS = { min: 4, max: 50 } as const
/** The poll while no log grows, which finds new logs and splits. */
const IDLE_POLL_MS = 1_000
const WARNING_INTERVAL_MS = 10_000

/** Connectors read only durable logs, in which they can resume. */
export const isDurable = ({ storage }: LogDescription): boolean => storage !== 'memory'

/** Whether a log may hold matching topics. Always true for a shared log. */
export const mayHold = ({ topic }: LogDescription, filters: readonly string[]): boolean =>
  topic === undefined || filters.some((filter) => matches(filter, topic))

export class LogReader {
  readonly #store: ReadStore
  readonly #clock: Clock
  readonly #share: LoopShare
  readonly #failures: RateLimitedLog
  readonly #name: string
  readonly #filters: readonly string[]
  readonly #frame: RecordContext
  readonly #passed: PassedRecords | undefined
  readonly #ends: ReadonlyMap<LogId, Position> | undefined
  /** For the records that are read again. */
  readonly #revisitedFrame: RecordContext
  readonly #owner: ReaderOwner
  readonly #progress = new Map<LogId, LogProgress>()
  readonly #positions: ReaderPositions = {
    position: (log) => this.#progress.get(log)?.next ?? (this.#isRead(this.#store.describe(log)) ? 0 : Number.POSITIVE_INFINITY),
    filters: () => this.#filters,
  }
  readonly #followers = new Map<LogId, LogFollower>()
  /** The logs take turns, so that the buffer overflows by at most one page. */
  readonly #reads = new Semaphore(1)
  readonly #polls = new CoalescedCall(async () => this.#poll())
  #timer: Timer | undefined
  #pauseMs: number = PAUSE_MS.min
  #nextPollMs = 0
  #isAwaitingGrowth = false
  #isStopped = false

  /** `offsets`: where to resume. Unlisted logs were created later and are read from the start. */
  constructor(
    store: ReadStore,
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
    { name, filters, frame, catchUp, ends }: ReaderOptions,
    offsets: Iterable<readonly [LogId, Position]>,
    owner: ReaderOwner,
  ) {
    this.#store = store
    this.#clock = clock
    this.#share = new LoopShare(clock)
    this.#failures = new RateLimitedLog({ clock, logger }, 'warn', 'a connector cannot read a log, retrying', WARNING_INTERVAL_MS)
    this.#name = name
    this.#filters = filters
    this.#frame = frame
    this.#passed = catchUp && new PassedRecords(catchUp.passed)
    this.#revisitedFrame = catchUp?.generation === undefined ? frame : { ...frame, generation: catchUp.generation }
    this.#ends = ends && new Map(ends)
    this.#owner = owner
    for (const [log, next] of offsets) this.#progress.set(log, new LogProgress(log, next))
  }

  /** Excludes deleted logs. */
  get progress(): readonly LogProgress[] {
    return [...this.#progress.values()].filter(({ log }) => this.#store.describe(log) !== undefined)
  }

  get inputs(): InputCounts {
    return sumInputs(Array.from(this.#progress.values(), ({ inputs }) => inputs))
  }

  /** Records in the logs that are still to be read, including those of other topics in the same logs and those behind an open transaction. */
  get unread(): number {
    let count = 0
    const store = this.#store
    for (const { log, next } of this.progress) count += Math.max(0, store.extent(log).end + (store.heldBack?.(log) ?? 0) - next)
    return count
  }

  /** Whether the logs that still exist are read up to `ends`. */
  get hasReachedEnds(): boolean {
    return [...(this.#ends ?? [])].every(([log, end]) => this.#positions.position(log) >= end || this.#store.describe(log) === undefined)
  }

  /** Continues reading if the buffer has capacity. */
  resume(): void {
    void this.#polls.join()
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    for (const follower of this.#followers.values()) follower.stop()
  }

  #poll(): void {
    if (this.#isStopped) return
    let isBehind = false
    for (const description of this.#store.logs()) {
      if (!this.#isRead(description)) continue
      const { id: log } = description
      const progress = this.#progress.get(log) ?? new LogProgress(log, 0)
      this.#progress.set(log, progress)
      const isAtEnd = progress.next >= this.#store.extent(log).end
      const isHeld = isAtEnd && description.partition !== undefined && (this.#store.heldBack?.(log) ?? 0) > 0
      progress.heldSinceMs = isHeld ? (progress.heldSinceMs ?? this.#clock.realtime()) : undefined
      isBehind ||= !isAtEnd
      if (isAtEnd || this.#followers.has(log) || this.#owner.freeBytes <= 0) continue
      if (progress.next < this.#limitIn(log)) this.#follow(progress)
    }
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS.max)
    this.#nextPollMs = this.#clock.monotonic() + this.#pauseMs
    this.#pollIn(isBehind || this.#store.onceGrown === undefined ? this.#pauseMs : (this.#store.idlePollMs ?? IDLE_POLL_MS))
    if (!this.#isAwaitingGrowth) this.#store.onceGrown?.(this.#onGrown)
    this.#isAwaitingGrowth = true
  }

  #isRead(log: LogDescription | undefined): boolean {
    return log !== undefined && isDurable(log) && mayHold(log, this.#filters)
  }

  #limitIn(log: LogId): Position {
    const limit = readLimit(this.#store.lineage, log, this.#positions)
    return this.#ends === undefined ? limit : Math.min(limit, this.#ends.get(log) ?? 0)
  }

  readonly #onGrown = (): void => {
    this.#isAwaitingGrowth = false
    if (!this.#isStopped) this.#pollIn(Math.max(0, this.#nextPollMs - this.#clock.monotonic()))
  }

  #pollIn(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(delayMs, () => this.#poll())
  }

  #follow(progress: LogProgress): void {
    const { log, next } = progress
    const follower = new LogFollower({ clock: this.#clock, store: this.#store, reads: this.#reads }, log, next, {
      hasCredit: () => this.#owner.freeBytes > 0 && this.#store.describe(log) !== undefined,
      request: () => ({ filters: this.#filters, bytesMax: this.#owner.freeBytes }),
      end: () => Math.min(this.#store.extent(log).end, this.#limitIn(log)),
      take: (page) => this.#take(progress, page).then(() => progress.next),
      lost: (count) => this.#owner.lost(count, log),
      failed: ({ message }) => this.#failures.log({ connector: this.#name, reason: message }),
      idle: () => this.#followers.delete(log),
    })
    this.#followers.set(log, follower)
    follower.wake()
  }

  async #take(progress: LogProgress, { batches, from, next }: ReadResult): Promise<void> {
    const until = Math.max(this.#limitIn(progress.log), progress.next, from)
    const page = new PageReader(batches)
    await this.#share.enter()
    if (this.#isStopped) return
    while (page.next(progress.next) && page.record.position < until) {
      // The record is copied before the budget check, so that a large payload is not copied and parsed in the same turn.
      const record = this.#copyIfMatching(progress, page)
      const turn = this.#share.enter()
      if (turn !== undefined) await turn
      if (this.#isStopped) return
      if (record === undefined) continue
      this.#pauseMs = PAUSE_MS.min
      const taking = this.#owner.take(record)
      if (taking !== undefined) await taking
      if (this.#isStopped) return
      // Records can finish while the page is still being taken, and the offset must not fall behind them.
      progress.next = record.position + 1
    }
    if (this.#isStopped) return
    progress.next = Math.min(next, until)
    this.#owner.endPage()
  }

  #copyIfMatching(progress: LogProgress, { batch, topic, record }: PageReader): StoredRecord | undefined {
    if (!this.#filters.some((filter) => matches(filter, topic))) return undefined
    const { bytes, appendTimeMs: timeMs } = batch
    const { position, qos, retain, expiryMs, publisher } = record
    if (this.#passed?.has(progress.log, position, topic) === true) return undefined
    const frame = this.#passed?.isRevisited(progress.log, position) === true ? this.#revisitedFrame : this.#frame
    const payload = Buffer.from(bytes.subarray(record.payloadStart, record.end))
    const headers = Buffer.from(bytes.subarray(record.headersStart, record.headersEnd))
    const author = authorOf(batch, record)
    return new StoredRecord(frame, progress, position, topic, payload, headers, { timeMs, qos, retain, expiryMs, publisher, author })
  }
}
