// SPDX-License-Identifier: Apache-2.0
// Iterates over one page of a catch-up read, for sessions, shared subscriptions and connectors.
import { type RecordBatch, RecordCursor } from '../record/record-batch.ts'
import type { Position, ReadResult } from './engine-client.ts'
import { atMost, type Loss } from './loss.ts'

/** The records that retention deleted between the requested position and the start of the page, if any. */
export const lossBefore = (page: ReadResult, requested: Position): Loss | undefined =>
  page.from > requested ? (page.lost ?? atMost(page.from - requested)) : undefined

/** Allocates nothing per record. The properties describe the current record, and are valid after `next` returned true. */
export class PageReader {
  readonly record = new RecordCursor()
  readonly #batches: readonly RecordBatch[]
  #batchIndex = -1

  constructor(batches: readonly RecordBatch[]) {
    this.#batches = batches
  }

  get batchIndex(): number {
    return this.#batchIndex
  }

  get batch(): RecordBatch {
    return this.#batches[this.#batchIndex] as RecordBatch
  }

  get topic(): string {
    return this.batch.topics[this.record.topic] as string
  }

  /** Advances to the next record at or after `from`; a page may start before the consumer's position. False at the end of the page. */
  next(from: Position = 0): boolean {
    const { record } = this
    for (;;) {
      while (record.next()) if (record.position >= from) return true
      const batch = this.#batches[++this.#batchIndex]
      if (batch === undefined) return false
      record.reset(batch)
    }
  }
}
