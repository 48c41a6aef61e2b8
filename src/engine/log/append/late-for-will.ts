// SPDX-License-Identifier: Apache-2.0
// A client may go on at another node, which publishes its will, while a node that is slow and not fenced still has a message of the earlier connection (D-466).
import { ATTRIBUTE, type RecordBatch, type RecordCursor } from '#contract/record/record-batch'
import { willSequenceOf } from '#contract/record/session'
import type { SequenceTable } from './sequence-table.ts'

/** Whether the batch has a record that must come before a will which the log has already, committed or on its way. */
export function isLateForWill(batch: RecordBatch, cursor: RecordCursor, sequences: SequenceTable): boolean {
  if (!batch.hasBeforeWill) return false
  cursor.reset(batch)
  while (cursor.next()) {
    if ((cursor.attributes & ATTRIBUTE.beforeWill) === 0) continue
    if (sequences.position(cursor.publisher, willSequenceOf(cursor.epoch)) !== undefined) return true
  }
  return false
}
