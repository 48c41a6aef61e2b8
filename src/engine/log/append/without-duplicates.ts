// SPDX-License-Identifier: Apache-2.0
// Takes the records out of a batch whose sequences the log knows already.
import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { SequenceTable } from './sequence-table.ts'

/** `sequences` has the new ones of the batch at the positions that their records get from `base` on. Undefined when all records are duplicates. */
export function withoutDuplicates(batch: RecordBatch, base: Position, sequences: SequenceTable): RecordBatch | undefined {
  const cursor = new RecordCursor()
  const builder = new RecordBatchBuilder()
  builder.followsPassed = batch.followsPassed
  cursor.reset(batch)
  while (cursor.next()) {
    const index = builder.recordCount
    if (cursor.sequence >= 0 && sequences.position(cursor.publisher, cursor.sequence) !== base + index) continue
    const topic = builder.topic(must(batch.topics[cursor.topic], 'a record has a topic of its batch'))
    builder.copy(batch, cursor, topic, cursor.position - index)
  }
  return builder.recordCount === 0 ? undefined : builder.build()
}
