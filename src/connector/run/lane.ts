// SPDX-License-Identifier: Apache-2.0
// Records whose keys fall on the same lane are written one batch after the other, so that those of a key keep their order.

import { sleep } from '#base/pace/sleep'
import type { Clock, Timer } from '#base/port/clock'
import type { Delivery } from './delivery.ts'
import type { StoredRecord } from './stored-record.ts'

/** A larger record is not encoded in the event-loop turn that read it and evaluated its expressions. */
const LARGE_RECORD_BYTES = 256 * 1024

export interface BatchLimits {
  readonly records: number
  readonly bytes: number
  /** So long a batch that is not full waits for more. */
  readonly waitMs: number
}

export class Lane {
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
  review(isBufferFull = false): void {
    if (this.#writing !== undefined || this.#isStopped || this.#waiting.length === 0) return
    const { records, bytes, waitMs } = this.#limits
    const restMs = isBufferFull ? 0 : (this.#waiting[0] as StoredRecord).queuedMs + waitMs - this.#clock.monotonic()
    if (this.#waiting.length >= records || this.#waitingBytes >= bytes || restMs <= 0) this.#writing = this.#write()
    else
      this.#timer ??= this.#clock.after(restMs, () => {
        this.#timer = undefined
        this.review()
      })
  }

  /** Begins nothing new. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  async #write(): Promise<void> {
    const batch = this.#take()
    if (batch.some(({ sizeBytes }) => sizeBytes > LARGE_RECORD_BYTES)) await sleep(this.#clock, 1)
    await this.#delivery.deliver(batch, () => this.#waiting)
    this.#writing = undefined
    this.review()
  }

  /** At least one record. */
  #take(): readonly StoredRecord[] {
    const { records, bytes } = this.#limits
    let count = 0
    let size = 0
    while (count < this.#waiting.length && count < records) {
      const next = (this.#waiting[count] as StoredRecord).sizeBytes
      if (count > 0 && size + next > bytes) break
      size += next
      count++
    }
    this.#waitingBytes -= size
    return this.#waiting.splice(0, count)
  }
}
