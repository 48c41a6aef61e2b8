// SPDX-License-Identifier: Apache-2.0
// Brings a batch to the target, however long it takes. Tries again while only time can help, finds the record that the target refuses, and waits for people when the set-up
// is wrong. Nothing is dropped: a record is finished when the target has it, or the dead letters.
import type { Clock } from '#base/port/clock'
import type { Random } from '#base/port/random'
import type { Refusal, Sink, WriteOutcome } from '../sink/sink.ts'
import type { DeadLetters } from './letter/dead-letters.ts'
import { BLOCKED_MS, RetryWaits, thrownBy } from './retry-waits.ts'
import type { Standing } from './standing.ts'
import type { StoredRecord } from './stored-record.ts'

/** When the target has refused so many records and taken none, it is the set-up that is wrong, and not the records. */
const REFUSED_MAX = 100

export interface DeliveryParts {
  readonly clock: Clock
  readonly random: Pick<Random, 'range'>
  readonly sink: Sink
  readonly deadLetters: Pick<DeadLetters, 'add'>
  readonly standing: Standing
  /** False while another node may have taken the connector over. */
  readonly mayWrite: () => boolean
  /** Records in a second; Infinity for no limit. */
  readonly rate: number
  /** The records are done with. */
  readonly finished: (records: readonly StoredRecord[]) => void
}

export class Delivery {
  readonly #parts: DeliveryParts
  readonly #waits: RetryWaits
  /** When the rate allows the next record. */
  #nextMs = 0
  /** Records that went to the dead letters since the target has taken one, or somebody has resumed the connector. */
  #refused = 0
  #hasWritten = false

  constructor(parts: DeliveryParts) {
    this.#parts = parts
    this.#waits = new RetryWaits(parts.clock, parts.random)
  }

  get #isStopped(): boolean {
    return this.#waits.isStopped
  }

  /** Whoever waits to try again does so now. */
  wake(): void {
    this.#refused = 0
    this.#waits.wake()
  }

  /** What is being written is brought to its end; nothing is tried again. */
  stop(): void {
    this.#refused = 0
    this.#waits.stop()
  }

  /** Says how the target is before there are records. Resolves when it is in reach, with the first record, or when it was stopped. Never rejects. */
  async reach(): Promise<void> {
    const { sink, standing, mayWrite } = this.#parts
    if (sink.reach === undefined) return
    for (let attempt = 0; (await this.#waits.until(mayWrite)) && !this.#hasWritten; attempt++) {
      const outcome = await sink.reach().catch(thrownBy)
      // The write knows better.
      if (this.#hasWritten) return
      if (outcome.kind === 'done' || outcome.kind === 'refused') {
        standing.worked()
        return
      }
      await this.#wait(outcome, attempt)
    }
  }

  /** Resolves when the records are finished, or when it was stopped. Never rejects. */
  async deliver(batch: readonly StoredRecord[]): Promise<void> {
    let records = batch
    for (let attempt = 0; !this.#isStopped; attempt++) {
      if (!(await this.#admitted(records.length))) return
      const outcome = await this.#write(records)
      const { standing } = this.#parts
      switch (outcome.kind) {
        case 'done':
          standing.worked()
          if ((outcome.refused?.length ?? 0) < records.length) this.wake()
          await this.#settle(records, outcome.refused)
          return
        case 'refused':
          await this.#narrow(records, outcome.reason)
          return
        case 'suspect':
        case 'blocked':
        case 'retry':
          if (outcome.kind === 'retry' && outcome.taken !== undefined) {
            const { count, refused } = outcome.taken
            if (refused.length < count) this.#refused = 0
            await this.#settle(records.slice(0, count), refused)
            records = records.slice(count)
            attempt = 0
          }
          await this.#wait(outcome, attempt)
          break
      }
    }
  }

  /** Says what is in the way, and waits until the next attempt. */
  async #wait(outcome: Extract<WriteOutcome, { readonly kind: 'suspect' | 'blocked' | 'retry' }>, attempt: number): Promise<void> {
    const isBlocked = outcome.kind === 'blocked'
    this.#parts.standing.failed(isBlocked ? 'blocked' : 'retrying', outcome.reason)
    if (isBlocked) await this.#waits.sleep(BLOCKED_MS)
    else if (outcome.kind === 'suspect' || outcome.afterMs === undefined) await this.#waits.backOff(attempt)
    else await this.#waits.sleep(outcome.afterMs)
  }

  /** False when it was stopped before the records could be written. */
  async #admitted(count: number): Promise<boolean> {
    const { clock, mayWrite, rate } = this.#parts
    if (rate !== Number.POSITIVE_INFINITY) {
      const nowMs = clock.monotonic()
      const atMs = Math.max(nowMs, this.#nextMs)
      this.#nextMs = atMs + (count * 1000) / rate
      while (!this.#isStopped && clock.monotonic() < atMs) await this.#waits.sleep(atMs - clock.monotonic())
    }
    return await this.#waits.until(mayWrite)
  }

  async #write(records: readonly StoredRecord[]): Promise<WriteOutcome> {
    this.#hasWritten = true
    try {
      return await this.#parts.sink.write(records)
    } catch (error) {
      return thrownBy(error)
    }
  }

  /** The first half is finished before the second begins: both may have records of one key. */
  async #narrow(records: readonly StoredRecord[], reason: string): Promise<void> {
    if (records.length === 1) {
      this.#parts.standing.worked()
      await this.#settle(records, [{ index: 0, reason }])
      return
    }
    const half = records.length >> 1
    await this.deliver(records.slice(0, half))
    await this.deliver(records.slice(half))
  }

  async #settle(records: readonly StoredRecord[], refused: readonly Refusal[] = []): Promise<void> {
    for (const refusal of refused) {
      const record = records[refusal.index]
      if (record !== undefined && !(await this.#bury(record, refusal))) return
    }
    this.#parts.finished(records)
  }

  /** False when it was stopped before the dead letters had the record. */
  async #bury(record: StoredRecord, { reason, isUnsent }: Refusal): Promise<boolean> {
    // Replayed and unsent records say nothing new about the target.
    const isNew = record.origin.isReplay !== true && isUnsent !== true
    while (isNew && this.#refused >= REFUSED_MAX && !this.#isStopped) {
      this.#parts.standing.failed('blocked', `the target has refused ${this.#refused} messages and taken none: ${reason}`)
      await this.#waits.sleep(BLOCKED_MS)
    }
    if (isNew) this.#refused++
    for (let attempt = 0; !this.#isStopped; attempt++) {
      if (await this.#parts.deadLetters.add(record, reason)) {
        record.isRefused = true
        return true
      }
      await this.#waits.backOff(attempt)
    }
    return false
  }
}
