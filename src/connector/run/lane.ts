// SPDX-License-Identifier: Apache-2.0
// A queue with one batch in flight at a time. Records with the same key share a lane, which preserves their order.

import { LoopShare } from '#base/async/loop-share'
import { sleep } from '#base/async/sleep'
import type { Clock, Timer } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import { hasJsonPayload } from '../sink/record-json.ts'
import type { Delivery } from './delivery.ts'
import { LogProgress } from './log-progress.ts'
import type { Origin, StoredRecord } from './stored-record.ts'

/** A larger record is validated in slices and encoded in a later event-loop turn than the one that read it. */
const LARGE_RECORD_BYTES = 256 * 1024

export interface BatchLimits {
  readonly records: number
  readonly bytes: number
  /** How long a partial batch waits for more records. */
  readonly waitMs: number
  /** The outputs of one input are never divided, even beyond the limits. */
  readonly keepsInputsWhole?: boolean
}

export class Lane {
  /** The position of the last record of each log that was put in a batch. */
  readonly begun = new Map<Origin, Position>()
  readonly #clock: Clock
  readonly #delivery: Pick<Delivery, 'deliver'>
  readonly #limits: BatchLimits
  #waiting: StoredRecord[] = []
  #waitingBytes = 0
  #writing: Promise<void> | undefined
  #timer: Timer | undefined
  #isStopped = false

  constructor(clock: Clock, delivery: Pick<Delivery, 'deliver'>, limits: BatchLimits) {
    this.#clock = clock
    this.#delivery = delivery
    this.#limits = limits
  }

  /** The records that are in no batch yet. */
  get waiting(): readonly StoredRecord[] {
    return this.#waiting
  }

  /** Resolves when nothing is being written. */
  async settled(): Promise<void> {
    await this.#writing
  }

  push(record: StoredRecord): void {
    record.queuedMs = Math.floor(this.#clock.monotonic())
    this.#waiting.push(record)
    this.#waitingBytes += record.sizeBytes
  }

  /** Begins to write when there is enough, or enough time has passed. `isBufferFull`: no more records can arrive, so waiting is useless. */
  flushIfDue(isBufferFull = false): void {
    if (this.#writing !== undefined || this.#isStopped || this.#waiting.length === 0) return
    const { records, bytes, waitMs } = this.#limits
    const restMs = isBufferFull ? 0 : (this.#waiting[0] as StoredRecord).queuedMs + waitMs - this.#clock.monotonic()
    if (this.#waiting.length >= records || this.#waitingBytes >= bytes || restMs <= 0) this.#writing = this.#write()
    else
      this.#timer ??= this.#clock.after(restMs, () => {
        this.#timer = undefined
        this.flushIfDue()
      })
  }

  /** Writes the waiting records that `isWanted` selects without delay, and leaves the others unfinished. */
  async drain(isWanted: (record: StoredRecord) => boolean): Promise<void> {
    this.#waiting = this.#waiting.filter(isWanted)
    for (this.flushIfDue(true); this.#writing !== undefined; this.flushIfDue(true)) await this.#writing
  }

  /** Starts no further writes. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  async #write(): Promise<void> {
    const batch = this.#take()
    for (const { origin, position } of batch) if (origin instanceof LogProgress) this.begun.set(origin, position)
    for (const record of batch) {
      if (record.sizeBytes <= LARGE_RECORD_BYTES) continue
      await sleep(this.#clock, 1)
      record.isJson = await hasJsonPayload(record, new LoopShare(this.#clock))
    }
    await this.#delivery.deliver(batch, () => this.#waiting)
    this.#writing = undefined
    this.flushIfDue()
  }

  /** At least one record. */
  #take(): readonly StoredRecord[] {
    const { records, bytes, keepsInputsWhole = false } = this.#limits
    let count = 0
    let size = 0
    let last: StoredRecord | undefined
    for (const record of this.#waiting) {
      const { sizeBytes, origin, position } = record
      const isFull = count >= records || (count > 0 && size + sizeBytes > bytes)
      if (isFull && !(keepsInputsWhole && last?.origin === origin && last.position === position)) break
      size += sizeBytes
      count++
      last = record
    }
    this.#waitingBytes -= size
    return this.#waiting.splice(0, count)
  }
}
