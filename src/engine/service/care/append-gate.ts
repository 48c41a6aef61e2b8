// SPDX-License-Identifier: Apache-2.0
// Appends that wait until the disk has room, in the order in which each log was given them. They are bounded by those who wait for the answers.
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'

interface Waiting {
  readonly log: LogId
  readonly batch: RecordBatch
  readonly done: (outcome: AppendOutcome) => void
}

export class AppendGate {
  #waiting: Waiting[] = []
  #isShut = false

  get isShut(): boolean {
    return this.#isShut
  }

  shut(): void {
    this.#isShut = true
  }

  wait(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    this.#waiting.push({ log, batch, done })
  }

  /** Rejects what waits. */
  abandon(): void {
    for (const { done } of this.#waiting.splice(0)) done({ kind: 'rejected', reason: 'busy' })
  }

  /** What has waited goes on, before anything new. */
  open(append: (log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void) => void): void {
    this.#isShut = false
    const waiting = this.#waiting
    this.#waiting = []
    for (const { log, batch, done } of waiting) append(log, batch, done)
  }
}
