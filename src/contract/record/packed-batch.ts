// SPDX-License-Identifier: Apache-2.0
// A batch of one packed record. Its size is known beforehand, so the payload is copied once, where the builder would copy it twice.
import { crc32c } from '#base/binary/crc32c'
import { joinCrc32c } from '#base/binary/crc32c-join'
import { packedRecordBytes, writePackedRecord } from './batch-builder.ts'
import { AT, BATCH_HEADER_BYTES, BATCH_MAGIC, writeBatchHeader } from './batch-header.ts'
import type { PackedFields } from './packed-record.ts'
import { ENTRY_ROOM_BYTES, PACKED_ATTRIBUTES, RecordBatch } from './record-batch.ts'

/** A shorter entry is summed as fast as CRCs are joined. */
const JOINED_BYTES_MIN = 1024

/** The CRC-32C of a payload from a place to its end, which the caller has just verified or made. */
export interface PayloadSum {
  readonly from: number
  readonly crc: number
}

export function packedBatch(topic: string, fields: PackedFields, payload: Buffer, sum: PayloadSum): RecordBatch {
  const topicBytes = Buffer.byteLength(topic)
  const recordsEnd = BATCH_HEADER_BYTES + packedRecordBytes(payload)
  const length = recordsEnd + 2 + topicBytes
  const bytes = Buffer.allocUnsafeSlow(length + ENTRY_ROOM_BYTES).subarray(0, length)
  writePackedRecord(bytes, BATCH_HEADER_BYTES, { topic: 0, delta: 0 }, fields, payload)
  bytes.writeUInt16BE(topicBytes, recordsEnd)
  bytes.write(topic, recordsEnd + 2, 'utf8')
  writeBatchHeader(bytes, { attributes: PACKED_ATTRIBUTES, qosMax: 1, topicCount: 1, recordCount: fields.count }, recordsEnd)
  const summedBytes = payload.length - sum.from
  const upToTopics = joinCrc32c(crc32c(bytes, 0, AT.checked, recordsEnd - summedBytes), sum.crc, summedBytes)
  bytes.writeUInt32BE(crc32c(bytes, upToTopics, recordsEnd), AT.crc)
  return new RecordBatch(bytes, [topic], ENTRY_ROOM_BYTES)
}

/**
 * The CRC-32C of an entry of a log. Where that begins with a batch, the CRC in the batch stands for the bytes that it covers: a batch that has
 * changed since it was summed is then found damaged when it is read.
 */
export function checksumOfEntry(data: Buffer): number {
  const isLargeBatch = data.length >= JOINED_BYTES_MIN && data.readUInt32BE(AT.magic) === BATCH_MAGIC
  const end = isLargeBatch ? data.readUInt32BE(AT.length) : 0
  if (end < BATCH_HEADER_BYTES || end > data.length) return crc32c(data)
  return crc32c(data, joinCrc32c(crc32c(data, 0, 0, AT.checked), data.readUInt32BE(AT.crc), end - AT.checked), end)
}
