// SPDX-License-Identifier: Apache-2.0
// Writes a log's retained messages to the meta service, in log order and one call at a time. A retained publish is acknowledged only
// after that write. After a restart or failover, everything from the watermark on is replayed; the higher position wins.

import { backoffMs } from '#base/async/backoff'
import { sleep } from '#base/async/sleep'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MetaClient, RetainedWrite } from '#contract/client/meta-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { type LeaderQuery, RetainedConfirmations } from './retained-confirmations.ts'

const CALL_WRITES_MAX = 1024
const CALL_BYTES_MAX = 1024 * 1024
const RETRY_BACKOFF = { initialMs: 50, maxMs: 2000 }

export interface RetainedViewPorts {
  readonly clock: Clock
  readonly logger: Logger
  readonly crash: (reason: Error) => void
}

/** Reads stored batches for a replay, in order, with the position to resume from. */
export type ReplayReader = (from: Position, to: Position) => Promise<{ readonly batches: readonly RecordBatch[]; readonly next: Position }>

/** 'refused': the meta service permanently rejected a message. 'abandoned': the next leader or the next start will write them. */
export type RetainedOutcome = 'stored' | 'refused' | 'abandoned'
export type Settled = (outcome: RetainedOutcome) => void

/** The retained messages of one batch, or a range of the log to replay. */
interface Pending {
  readonly base: Position
  readonly writes: readonly RetainedWrite[]
  readonly sizeBytes: number
  readonly replayTo: Position | undefined
}

export class RetainedView {
  readonly confirmations = new RetainedConfirmations()
  readonly #log: LogId
  readonly #meta: Pick<MetaClient, 'retain'>
  readonly #ports: RetainedViewPorts
  readonly #readForReplay: ReplayReader
  readonly #cursor = new RecordCursor()
  #pending: Pending[] = []
  #waiters: { readonly position: Position; readonly settled: Settled }[] = []
  #leading = false
  #running = false
  #stopped = false
  #isAdvancing = false
  /** Used while this replica is not the leader. */
  #watermark: Position = 0

  constructor(log: LogId, meta: Pick<MetaClient, 'retain'>, ports: RetainedViewPorts, readForReplay: ReplayReader) {
    this.#log = log
    this.#meta = meta
    this.#ports = ports
    this.#readForReplay = readForReplay
  }

  /** Resumes from the stored watermark of a log that ends at `end`. */
  restore(watermark: Position, end: Position): void {
    this.#watermark = watermark
    this.confirmations.markUnconfirmed(end)
    this.confirmations.confirm(watermark)
  }

  /** Applies the leader's mark: all retained messages before `position` are in the metadata. */
  applyMark(position: Position): void {
    this.confirmations.confirm(position)
    if (!this.#leading) this.#watermark = Math.max(this.#watermark, position)
  }

  /**
   * Moves a follower's watermark towards the log's `end` without waiting for a mark, which may be a minute away or behind entries for
   * which the disk has no space. The leader is queried only if there are unconfirmed retained messages (D-1802).
   */
  async advance(end: Position, query: LeaderQuery): Promise<void> {
    if (this.#leading || this.#isAdvancing || this.#watermark >= end) return
    this.#isAdvancing = true
    try {
      await this.confirmations.until(end, end, query)
      this.applyMark(this.confirmations.confirmedUpTo(end))
    } finally {
      this.#isAdvancing = false
    }
  }

  /** Takes over writing, starting with a replay from the watermark to the log's `end`. */
  onLeader(end: Position): void {
    this.#leading = true
    if (this.#watermark >= end) return
    this.#pending = [{ base: this.#watermark, writes: [], sizeBytes: 0, replayTo: end }]
    this.#run()
  }

  /** Stops writing and leaves the pending messages to the new leader. */
  onFollower(end: Position): void {
    this.#watermark = this.upTo(end)
    this.#leading = false
    this.#pending = []
    this.#abandonWaiters()
  }

  /** Pending messages are replayed at the next start. */
  stop(): void {
    this.#stopped = true
    this.#abandonWaiters()
  }

  #abandonWaiters(): void {
    for (const waiter of this.#waiters.splice(0)) waiter.settled('abandoned')
  }

  /** Takes the retained records of a committed batch. */
  add(batch: RecordBatch): void {
    this.confirmations.markUnconfirmed(batch.basePosition + batch.recordCount, batch.topics)
    if (!this.#leading) return
    this.#pending.push({
      base: batch.basePosition,
      writes: this.#writesOf(batch, false),
      sizeBytes: batch.bytes.length,
      replayTo: undefined,
    })
    this.#run()
  }

  /** The position before which all retained messages are in the metadata, in a log that ends at `end`. */
  upTo(end: Position): Position {
    return this.#leading ? (this.#pending[0]?.base ?? end) : this.#watermark
  }

  /** A replay may still have to read the records from here on. Only a leader replays. */
  get neededFrom(): Position {
    return (this.#leading ? this.#pending[0]?.base : undefined) ?? Number.POSITIVE_INFINITY
  }

  /** Calls `settled` once the retained values of all records before `position` are in meta; at once when that is known. */
  whenSettled(position: Position, settled: Settled): void {
    if (!this.#leading || this.#stopped) settled('abandoned')
    else if (this.#isSettled(position)) settled('stored')
    else this.#waiters.push({ position, settled })
  }

  #isSettled(position: Position): boolean {
    const first = this.#pending[0]
    return first === undefined || first.base >= position
  }

  #run(): void {
    if (this.#running || this.#stopped) return
    this.#running = true
    this.#drain().catch((error: Error) => this.#ports.crash(error))
  }

  async #drain(): Promise<void> {
    for (let first = this.#pending[0]; first !== undefined && !this.#stopped; first = this.#pending[0]) {
      if (first.replayTo !== undefined) await this.#replay(first, first.replayTo)
      else await this.#writeNext()
    }
    this.#running = false
  }

  /** Writes the oldest pending messages in one call. They hold back the watermark until the call completes. */
  async #writeNext(): Promise<void> {
    const taken: Pending[] = []
    const writes: RetainedWrite[] = []
    let bytes = 0
    for (const item of this.#pending) {
      bytes += item.sizeBytes
      const full = writes.length + item.writes.length > CALL_WRITES_MAX || bytes > CALL_BYTES_MAX
      if (item.replayTo !== undefined || (full && taken.length > 0)) break
      taken.push(item)
      for (const write of item.writes) writes.push(write)
    }
    const outcome = await this.#retain(writes)
    if (outcome === 'abandoned') return
    // Losing leadership during the call clears the queue.
    if (this.#pending[0] === taken[0]) this.#pending.splice(0, taken.length)
    this.#settle(outcome)
  }

  async #replay(item: Pending, to: Position): Promise<void> {
    const { batches, next } = await this.#readForReplay(item.base, to)
    const writes = batches.flatMap((batch) => (batch.hasRetained ? this.#writesOf(batch, true) : []))
    const outcome = writes.length === 0 ? 'stored' : await this.#retain(writes)
    if (outcome === 'abandoned' || this.#pending[0] !== item) return
    if (next < to) this.#pending[0] = { ...item, base: next }
    else this.#pending.shift()
    this.#settle('stored')
  }

  /**
   * Retries until the call succeeds or is permanently refused. After a refusal each write is tried alone, so that one bad message
   * blocks no other. Abandoned writes stay pending, because the watermark stored at shutdown must not pass them.
   */
  async #retain(writes: readonly RetainedWrite[]): Promise<RetainedOutcome> {
    for (let retry = 0; !this.#stopped; retry++) {
      try {
        // A deposed leader's retry must not replace a value that a split's child has stored since.
        await this.#meta.retain(this.#leading ? writes : writes.map((write) => ({ ...write, isRepeated: true })))
        return 'stored'
      } catch (error) {
        if (!isPlatformError(error)) throw error
        if (error.retry === 'never') return await this.#refused(writes, error)
        await sleep(this.#ports.clock, backoffMs(RETRY_BACKOFF, retry))
      }
    }
    return 'abandoned'
  }

  async #refused(writes: readonly RetainedWrite[], error: Error): Promise<RetainedOutcome> {
    const only = writes[0]
    if (writes.length > 1) {
      let outcome: RetainedOutcome = 'stored'
      for (const write of writes) {
        const one = await this.#retain([write])
        if (one === 'abandoned') return one
        if (outcome === 'stored') outcome = one
      }
      return outcome
    }
    this.#ports.logger.log('error', 'a retained value was refused and is not stored', {
      log: this.#log,
      position: only?.position,
      reason: messageOf(error),
    })
    return 'refused'
  }

  #settle(outcome: RetainedOutcome): void {
    const settled = this.#waiters.filter((waiter) => this.#isSettled(waiter.position))
    if (settled.length === 0) return
    this.#waiters = this.#waiters.filter((waiter) => !this.#isSettled(waiter.position))
    for (const waiter of settled) waiter.settled(outcome)
  }

  #writesOf(batch: RecordBatch, isRepeated: boolean): RetainedWrite[] {
    const writes: RetainedWrite[] = []
    const { appendTimeMs } = batch
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next()) {
      if (!cursor.retain) continue
      const topic = batch.topics[cursor.topic] as string
      const message =
        cursor.payloadStart === cursor.end
          ? undefined
          : {
              topic,
              qos: cursor.qos,
              expiryMs: cursor.expiryMs,
              storedAtMs: appendTimeMs,
              publisher: cursor.publisher,
              headers: batch.bytes.subarray(cursor.headersStart, cursor.headersEnd),
              payload: batch.bytes.subarray(cursor.payloadStart, cursor.end),
            }
      writes.push({ topic, log: this.#log, position: cursor.position, appendTimeMs, isRepeated, message })
    }
    return writes
  }
}

const EPHEMERAL_ID_FIRST = 0x8000_0000
const EPHEMERAL_ID_STEP = 1_000_003

/**
 * A per-process log id for the retained messages of an in-memory log. Positions restart with each process and are compared only within
 * a log, so under the real id a new message would lose to one from an earlier incarnation.
 */
export const ephemeralLogId = (log: LogId, nowMs: number): LogId =>
  EPHEMERAL_ID_FIRST + ((Math.floor(nowMs) + log * EPHEMERAL_ID_STEP) % EPHEMERAL_ID_FIRST)
