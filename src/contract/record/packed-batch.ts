// SPDX-License-Identifier: Apache-2.0
// Builds a batch of one packed record. The size is known up front, which saves the builder's second copy.
import { crc32c } from '#base/binary/crc32c'
import { joinCrc32c } from '#base/binary/crc32c-join'
import { packedRecordBytes, writePackedRecord } from './batch-builder.ts'
import { AT, BATCH_HEADER_BYTES, BATCH_MAGIC, writeBatchHeader } from './batch-header.ts'
import type { PackedFields } from './packed-record.ts'
import { ENTRY_SPARE_BYTES, PACKED_ATTRIBUTES, RecordBatch } from './record-batch.ts'

/** Below this size, recomputing a CRC is as fast as combining two. */
const JOINED_BYTES_MIN = 1024

/** The already known CRC-32C of a payload from offset `from` to its end. */
export interface PayloadChecksum {
  readonly from: number
  readonly crc: number
}

export function packedBatch(topic: string, fields: PackedFields, payload: Buffer, sum: PayloadChecksum): RecordBatch {
  const topicBytes = Buffer.byteLength(topic)
  const recordsEnd = BATCH_HEADER_BYTES + packedRecordBytes(payload)
  const length = recordsEnd + 2 + topicBytes
  const bytes = Buffer.allocUnsafeSlow(length + ENTRY_SPARE_BYTES).subarray(0, length)
  writePackedRecord(bytes, BATCH_HEADER_BYTES, { topic: 0, delta: 0 }, fields, payload)
  bytes.writeUInt16BE(topicBytes, recordsEnd)
  bytes.write(topic, recordsEnd + 2, 'utf8')
  writeBatchHeader(bytes, { attributes: PACKED_ATTRIBUTES, qosMax: 1, topicCount: 1, recordCount: fields.count }, recordsEnd)
  const summedBytes = payload.length - sum.from
  const upToTopics = joinCrc32c(crc32c(bytes, 0, AT.checked, recordsEnd - summedBytes), sum.crc, summedBytes)
  bytes.writeUInt32BE(crc32c(bytes, upToTopics, recordsEnd), AT.crc)
  return new RecordBatch(bytes, [topic], ENTRY_SPARE_BYTES)
}

/**
 * The CRC-32C of a log entry. For a large batch it reuses the batch's own CRC, so a batch modified after sealing is detected as
 * corrupt on read.
 */
export function checksumOfEntry(data: Buffer): number {
  const isLargeBatch = data.length >= JOINED_BYTES_MIN && data.readUInt32BE(AT.magic) === BATCH_MAGIC
  const end = isLargeBatch ? data.readUInt32BE(AT.length) : 0
  if (end < BATCH_HEADER_BYTES || end > data.length) return crc32c(data)
  return crc32c(data, joinCrc32c(crc32c(data, 0, 0, AT.checked), data.readUInt32BE(AT.crc), end - AT.checked), end)
}
