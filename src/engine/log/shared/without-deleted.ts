// SPDX-License-Identifier: Apache-2.0
// Filters a batch of shared records by their partitions' first offsets.

import { must } from '#base/assert'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { encodeSharedFields, sharedFieldsOf } from '#contract/record/shared-record'
import type { SharedPartitionTable } from './shared-partition-table.ts'

/**
 * Undefined if no record is left. A record that holds its partition's first offset keeps its payload, and gives up the positions of the
 * deleted messages. A partition that the table lacks counts as deleted, so the table must have applied the batch.
 */
export function withoutDeleted(batch: RecordBatch, table: SharedPartitionTable): RecordBatch | undefined {
  const builder = new RecordBatchBuilder()
  const cursor = new RecordCursor()
  for (cursor.reset(batch); cursor.next(); ) {
    const fields = sharedFieldsOf(batch, cursor)
    const deleted = (table.get(fields)?.first ?? Number.POSITIVE_INFINITY) - fields.offset - fields.trimmed
    if (deleted >= cursor.count) continue
    const topic = builder.topic(must(batch.topics[cursor.topic], 'a record has a topic of its batch'))
    if (deleted <= 0) builder.copy(batch, cursor, topic, batch.basePosition)
    else {
      const packed = { ...must(cursor.packed, 'a shared record is packed'), count: cursor.count - deleted }
      const headers = encodeSharedFields({ ...fields, trimmed: fields.trimmed + deleted })
      const payload = batch.bytes.subarray(cursor.payloadStart, cursor.end)
      builder.appendShared(topic, packed, headers, payload, cursor.position + deleted - batch.basePosition)
    }
  }
  if (builder.recordCount === 0) return undefined
  const rest = builder.build()
  rest.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
  return rest
}
