// SPDX-License-Identifier: Apache-2.0
// Decodes a fetched batch into records for a connector.
import type { Sliced } from '#base/async/slicer'
import { isPlatformError } from '#base/error'
import type { Compression } from '#base/port/compression'
import type { RemoteRecord } from '#contract/client/kafka-gateway'
import { BATCH_AT, readInt64 } from '../../record/kafka-batch.ts'
import { type KafkaRecordCursor, openRecords, type Span } from '../../record/kafka-record-cursor.ts'
import { blocked } from '../client-error.ts'
import type { TopicPartition } from '../offsets.ts'

/** Decodes lazily, because a small compressed batch can hold millions of records. */
export function* decodeRecords(compression: Compression, batch: Buffer, origin: TopicPartition): Sliced<Iterable<RemoteRecord>> {
  const baseOffset = readInt64(batch, BATCH_AT.baseOffset)
  try {
    return recordsOf(yield* openRecords(compression, batch), origin, baseOffset)
  } catch (error) {
    throw undecodable(error, origin, baseOffset)
  }
}

function* recordsOf(cursor: KafkaRecordCursor, origin: TopicPartition, baseOffset: number): Generator<RemoteRecord> {
  const { topic, partition } = origin
  const { bytes, key, value, headerName, headerValue } = cursor
  const bytesOf = ({ start, end, isNull }: Span): Buffer | null => (isNull ? null : bytes.subarray(start, end))
  try {
    while (cursor.next()) {
      const headers: RemoteRecord['headers'][number][] = []
      while (cursor.nextHeader()) headers.push([bytes.toString('utf8', headerName.start, headerName.end), bytesOf(headerValue)])
      const offset = baseOffset + cursor.offsetDelta
      yield { topic, partition, offset, timeMs: cursor.timeMs, key: bytesOf(key), value: bytesOf(value), headers }
    }
  } catch (error) {
    throw undecodable(error, origin, baseOffset)
  }
}

const undecodable = (error: unknown, { topic, partition }: TopicPartition, offset: number): unknown =>
  isPlatformError(error) ? blocked(`reading ${topic}-${partition} at offset ${offset}: ${error.message}`) : error
