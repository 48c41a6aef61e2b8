// SPDX-License-Identifier: Apache-2.0
// Queues appends in order while the disk is full. The queue is bounded because publishers wait for their outcomes.
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'

interface QueuedAppend {
  readonly log: LogId
  readonly batch: RecordBatch
  readonly done: (outcome: AppendOutcome) => void
}

export class AppendGate {
  #waiting: QueuedAppend[] = []
  #isPaused = false

  get isPaused(): boolean {
    return this.#isPaused
  }

  pause(): void {
    this.#isPaused = true
  }

  enqueue(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    this.#waiting.push({ log, batch, done })
  }

  /** Rejects the queued appends of some logs. */
  abandon(isAffected: (log: LogId) => boolean): void {
    const abandoned = this.#waiting.filter(({ log }) => isAffected(log))
    this.#waiting = this.#waiting.filter(({ log }) => !isAffected(log))
    for (const { done } of abandoned) done({ kind: 'rejected', reason: 'busy' })
  }

  /** Resubmits the queued appends ahead of any new ones. */
  resume(append: (log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void) => void): void {
    this.#isPaused = false
    const waiting = this.#waiting
    this.#waiting = []
    for (const { log, batch, done } of waiting) append(log, batch, done)
  }
}
