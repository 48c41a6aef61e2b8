// SPDX-License-Identifier: Apache-2.0
// Steps over the records of a batch by spans: neighbouring records of one topic. Looks at nothing but length, topic and count of a record.
import { BATCH_HEADER_BYTES, NO_VIEW, positionsAt, type RecordBatch, recordLengthAt } from './record-batch.ts'

/** Where the topic is in a record. */
const TOPIC_AT = 4

/** Its fields describe the current span. Reused across batches by `reset`. */
export class SpanCursor {
  #view = NO_VIEW
  #recordsEnd = 0
  /** Start of the first record in the batch's bytes. */
  start = 0
  /** End of the last. */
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

  /** Moves to the next span; false at the end. Throws dataDamaged on a length that cannot be. */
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
