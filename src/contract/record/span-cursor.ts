// SPDX-License-Identifier: Apache-2.0
// Iterates over a batch by spans: runs of consecutive records with the same topic. Reads only each record's length, topic and count.
import { BATCH_HEADER_BYTES, NO_VIEW, positionsAt, type RecordBatch, recordLengthAt } from './record-batch.ts'

/** Offset of the topic index in a record. */
const TOPIC_AT = 4

/** The fields describe the current span. Reusable through `reset`. */
export class SpanCursor {
  #view = NO_VIEW
  #recordsEnd = 0
  /** Start of the first record in the batch's bytes. */
  start = 0
  /** End of the last record. */
  end = 0
  /** Index into the batch's topics. */
  topic = 0
  /** Positions that the records take. */
  recordCount = 0

  reset(batch: RecordBatch): void {
    this.#view = batch.view
    this.#recordsEnd = batch.recordsEnd
    this.end = BATCH_HEADER_BYTES
  }

  /** Advances to the next span; false at the end. Throws dataDamaged on an invalid length. */
  next(): boolean {
    const view = this.#view
    const recordsEnd = this.#recordsEnd
    let at = this.end
    if (at >= recordsEnd) return false
    let length = recordLengthAt(view, at, recordsEnd)
    const topic = view.getUint16(at + TOPIC_AT)
    let count = 0
    this.start = at
    do {
      count += positionsAt(view, at)
      at += length
      if (at === recordsEnd) break
      length = recordLengthAt(view, at, recordsEnd)
    } while (view.getUint16(at + TOPIC_AT) === topic)
    this.end = at
    this.topic = topic
    this.recordCount = count
    return true
  }
}
