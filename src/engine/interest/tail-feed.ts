// SPDX-License-Identifier: Apache-2.0
// Delivers committed batches to the broker, if it subscribes to any of their topics, and to shared subscriptions. Packed records are
// unpacked once, and only if their topic has a subscriber. The same goes for resolving pointers.

import { assert } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { LogId, LogPosition, Position, TailSink } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Payloads } from '../log/read/payloads.ts'
import { Unpacker } from '../log/read/unpacker.ts'
import type { CommitListener } from '../log/stripe-machine.ts'
import { InterestTable } from './interest-table.ts'
import { ShareTable } from './share-table.ts'
import { type LiveOrder, WaitingBatches, type WaitingPorts } from './waiting-batches.ts'

/** Time per event-loop turn for unpacking and delivering packed records. Subscribers read the rest from the log (D-995). */
const PACKED_TURN_MS = 10

export class TailFeed implements CommitListener {
  readonly interest = new InterestTable()
  readonly shares = new ShareTable()
  readonly #unpacker: Unpacker
  readonly #clock: Clock
  readonly #payloads: Payloads
  readonly #waiting: WaitingBatches
  /** The logs whose batches are deferred for a pending start, each with its newest. */
  readonly #unsettled = new Map<LogId, LogPosition>()
  #sink: TailSink | undefined
  #deadlineMs: number | undefined

  constructor(ports: WaitingPorts, payloads: Payloads, unpacker = new Unpacker(ports.clock)) {
    this.#clock = ports.clock
    this.#payloads = payloads
    this.#unpacker = unpacker
    this.#waiting = new WaitingBatches(ports, payloads, {
      deliver: (log, batch) => this.#deliverResolved(log, batch, true),
      skip: (log, from) => this.onSkipped(log, from),
    })
  }

  attach(sink: TailSink): void {
    assert(this.#sink === undefined, 'an in-process engine has one client')
    this.#sink = sink
  }

  /** Ends all delivery. */
  close(): void {
    this.#sink = undefined
    this.#waiting.clear()
    this.shares.closeAll()
  }

  /** Makes live delivery and shared subscriptions follow the read-order rule. */
  keepOrder(lineage: NonNullable<ShareTable['lineage']>, holds: LiveOrder['holds']): void {
    this.#waiting.order = { holds, pause: () => lineage.pause() }
    this.shares.lineage = lineage
  }

  onCommitted(log: LogId, batch: RecordBatch): void {
    if (this.#unsettled.size > 0 && this.#isUnsettled(log)) this.onStable(log, batch.basePosition, batch.topics)
    else if (batch.hasPointers || this.#mustWait(log, batch)) this.#resolveInOrder(log, batch)
    else this.#deliverResolved(log, batch, false)
  }

  /** The log's next batches may precede `start`. Subscribers read them from the log instead, which applies their start positions. */
  deferUntilSettled(start: LogPosition): void {
    this.#unsettled.set(start.log, start)
  }

  /** The reader of the deferred records continues to the end of the log, so live delivery resumes only after it. */
  #isUnsettled(log: LogId): boolean {
    if (this.#unsettled.get(log)?.isPending === false && this.#sink?.hasDeferred?.(log) !== true) this.#unsettled.delete(log)
    return this.#unsettled.has(log)
  }

  /** See `Extent.liveEnd`. */
  liveEnd(log: LogId): Position | undefined {
    return this.#waiting.liveEnd(log)
  }

  /** The last stable offset has advanced from `from`. Subscribers read the records that were held back from the log (D-1201). */
  onStable(log: LogId, from: Position, topics: readonly string[]): void {
    if (this.#isWanted(topics)) this.#defer(log, from, topics)
  }

  #mustWait(log: LogId, batch: RecordBatch): boolean {
    return this.#waiting.has(log) || this.#waiting.order?.holds(log, batch) === true
  }

  #isWanted(topics: readonly string[]): boolean {
    return this.interest.wantsAny(topics) || this.shares.wantsAny(topics)
  }

  #resolveInOrder(log: LogId, batch: RecordBatch): void {
    if (!this.#isWanted(batch.topics)) return
    const resolved = this.#mustWait(log, batch) ? undefined : this.#payloads.cached(batch)
    if (resolved !== undefined) this.#deliverResolved(log, resolved, false)
    // The reader of the deferred records continues to the end of the log, and may get there before a batch that waits.
    else if (this.#sink?.hasDeferred?.(log)) this.#defer(log, batch.basePosition, batch.topics)
    else this.#waiting.add(log, batch)
  }

  #deliverResolved(log: LogId, batch: RecordBatch, isLate: boolean): void {
    if (!batch.hasPacked) this.#deliver(log, batch, isLate)
    else if (this.#isWanted(batch.topics)) this.#deliverPacked(log, batch, isLate)
  }

  #deliverPacked(log: LogId, batch: RecordBatch, isLate: boolean): void {
    const stoppedAt = this.#sink?.hasDeferred?.(log)
      ? batch.basePosition
      : this.#unpacker.feed(log, batch, this.#hasTime, (messages) => this.#deliver(log, messages, isLate))
    if (stoppedAt !== undefined) this.#defer(log, stoppedAt, batch.topics)
  }

  #defer(log: LogId, position: Position, topics: readonly string[]): void {
    const from = this.#waiting.discard(log, position)
    this.#sink?.onDeferred?.(log, from, topics)
    this.shares.onSkipped(log, from)
  }

  readonly #hasTime = (): boolean => {
    const nowMs = this.#clock.monotonic()
    if (this.#deadlineMs === undefined) {
      this.#deadlineMs = nowMs + PACKED_TURN_MS
      this.#clock.endOfTurn(() => {
        this.#deadlineMs = undefined
      })
    }
    return nowMs < this.#deadlineMs
  }

  #deliver(log: LogId, batch: RecordBatch, isLate: boolean): void {
    if (this.#sink !== undefined && this.interest.wantsAny(batch.topics)) this.#sink.onCommitted(log, batch, isLate)
    this.shares.onCommitted(log, batch)
  }

  onSkipped(log: LogId, position: Position): void {
    const from = this.#waiting.discard(log, position)
    this.#sink?.onSkipped?.(log, from)
    this.shares.onSkipped(log, from)
  }
}
