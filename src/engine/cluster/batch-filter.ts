// SPDX-License-Identifier: Apache-2.0
// Filters a batch to the topics that a peer subscribes to, so that a message's cost grows only with the interested nodes.
import { must } from '#base/assert'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'

/** Smaller batches are cheaper to send whole than to filter. */
const FILTER_BYTES_MIN = 4096

export interface TopicInterest {
  wants(topic: string): boolean
  wantsAny(topics: readonly string[]): boolean
}

export class BatchFilter {
  readonly #builder = new RecordBatchBuilder()
  readonly #cursor = new RecordCursor()

  /** Returns a batch with at least the matching records, in order and with dense positions. Undefined if none match. */
  of(batch: RecordBatch, interest: TopicInterest): RecordBatch | undefined {
    if (!interest.wantsAny(batch.topics)) return undefined
    return batch.bytes.length < FILTER_BYTES_MIN ? batch : this.#select(batch, interest, false)
  }

  /** Returns the matching records of a committed batch at their positions. Undefined if none match. */
  atPositions(batch: RecordBatch, interest: TopicInterest): RecordBatch | undefined {
    if (!interest.wantsAny(batch.topics)) return undefined
    const selected = this.#select(batch, interest, true)
    if (selected !== batch) selected?.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
    return selected
  }

  #select(batch: RecordBatch, interest: TopicInterest, keepsPositions: boolean): RecordBatch | undefined {
    const wanted = batch.topics.map((topic) => interest.wants(topic))
    if (!wanted.includes(false)) return batch
    const builder = this.#builder
    const cursor = this.#cursor
    cursor.reset(batch)
    for (let hasMore = cursor.next(); hasMore; ) {
      // Records of one topic mostly follow each other, and are copied together.
      const { topic, start, position } = cursor
      let end = start
      for (; hasMore && cursor.topic === topic; hasMore = cursor.next()) end = cursor.end
      if (wanted[topic] !== true) continue
      const index = builder.topic(must(batch.topics[topic], 'a record has a topic of its batch'))
      builder.copySpan(batch.bytes, start, end, index, keepsPositions ? 0 : builder.recordCount - (position - batch.basePosition))
    }
    if (builder.recordCount === 0) return undefined
    if (batch.qosMax > 0) builder.keep()
    builder.followsForwarded = batch.followsForwarded
    return builder.build()
  }
}
