// SPDX-License-Identifier: Apache-2.0
// The record key index, which finds a topic's records by key.
import { must } from '#base/assert'
import { crc32c } from '#base/binary/crc32c'
import type { KvOperation } from '#base/port/kv'
import { ATTRIBUTE, type RecordBatch, type RecordCursor } from '#contract/record/record-batch'
import type { Topic } from '../topic/topic.ts'
import type { LogKeys } from './key-layout.ts'

const NOTHING = Buffer.alloc(0)

/** Adds the index entries of a batch to `operations`. `topics` is parallel to `batch.topics`. */
export function addRecordKeys(
  keys: LogKeys,
  batch: RecordBatch,
  topics: readonly Topic[],
  cursor: RecordCursor,
  operations: KvOperation[],
): void {
  cursor.reset(batch)
  while (cursor.next()) {
    if ((cursor.attributes & ATTRIBUTE.key) === 0) continue
    const { id } = must(topics[cursor.topic], 'every topic of a batch is in the dictionary')
    const hash = crc32c(batch.bytes, 0, cursor.keyStart, cursor.keyEnd)
    operations.push({ key: keys.recordKey(id, hash, cursor.position), value: NOTHING })
  }
}
