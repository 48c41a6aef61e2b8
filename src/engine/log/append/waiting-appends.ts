// SPDX-License-Identifier: Apache-2.0
// A bounded queue of batches that wait for their log to be created.

import { WRITE_BACKLOG_BYTES_MAX } from '#base/async/write-budget'
import type { AppendOutcome } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'

export interface WaitingAppend {
  readonly batch: RecordBatch
  readonly done: (outcome: AppendOutcome) => void
}

export class WaitingAppends {
  #appends: WaitingAppend[] = []
  #bytes = 0
  readonly #bytesMax: number

  constructor(bytesMax = WRITE_BACKLOG_BYTES_MAX) {
    this.#bytesMax = bytesMax
  }

  /** Returns false when the queue is full. */
  add(batch: RecordBatch, done: (outcome: AppendOutcome) => void): boolean {
    if (this.#bytes + batch.bytes.length > this.#bytesMax) return false
    this.#appends.push({ batch, done })
    this.#bytes += batch.bytes.length
    return true
  }

  /** Removes and returns all batches. */
  take(): readonly WaitingAppend[] {
    const taken = this.#appends
    this.#appends = []
    this.#bytes = 0
    return taken
  }
}
