// SPDX-License-Identifier: Apache-2.0
// A record of a log as the message that operators are shown.
import type { LogDescription } from '../client/engine-client.ts'
import type { MessageProperties, StoredMessage } from '../client/message-client.ts'
import type { RecordBatch, RecordCursor } from './record-batch.ts'

/** The message at which `record` stands. Its payload is a part of the batch, not a copy. */
export function storedMessageOf(
  { id, partition }: Pick<LogDescription, 'id' | 'partition'>,
  batch: RecordBatch,
  record: RecordCursor,
  decode: (headers: Buffer) => MessageProperties,
): StoredMessage {
  return {
    topic: batch.topics[record.topic] as string,
    log: id,
    ...(partition && { partition: partition.index }),
    offset: record.position,
    storedMs: batch.appendTimeMs,
    expiryMs: record.expiryMs,
    qos: record.qos,
    retain: record.retain,
    payload: batch.bytes.subarray(record.payloadStart, record.end),
    properties: decode(batch.bytes.subarray(record.headersStart, record.headersEnd)),
  }
}
