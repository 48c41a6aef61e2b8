// SPDX-License-Identifier: Apache-2.0
// Validates a produced batch, including compressed records (D-830), and extracts the fields that the log needs.

import type { Sliced } from '#base/async/slicer'
import { varintBytes, zigzag } from '#base/binary/varint'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Mutable } from '#base/mutable'
import type { Ports } from '#base/port/ports'
import { NO_PRODUCER, type PackedFields } from '#contract/record/packed-record'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { CODEC } from '../record/compression/decompress.ts'
import {
  attributesOf,
  BATCH_AT,
  BATCH_ATTRIBUTE,
  checksumOf,
  codecOf,
  KAFKA_HEADER_BYTES,
  KAFKA_MAGIC,
  NONE,
  readInt64,
  seal,
  writeInt64,
} from '../record/kafka-batch.ts'
import { openRecords } from '../record/kafka-record-cursor.ts'
import type { ProduceRules } from '../topic/topic.ts'
import { BatchRefusal } from './batch-refusal.ts'
import type { ProducerSequence } from './sequence-guard.ts'

/** The maximum of librdkafka's batch.num.messages. */
const MESSAGES_MAX = 1_000_000
/** Consumers that know no later version of Produce may not know zstd. */
const ZSTD_VERSION_MIN = 7
/** Limit on reported record errors: a small compressed batch must not cause a large response. */
export const RECORD_ERRORS_MAX = 100
/** Above the default batch limit, so that uncompressed batches are checked synchronously. */
const CHECK_SLICE_BYTES = 1280 * 1024
const STRICT = Object.freeze({ isStrict: true })

export type CheckPorts = Pick<Ports, 'clock' | 'compression'>

/** Validates the batch and finalizes its header in place, except for the base offset. `version` is the Produce version. */
export function* admitBatch(ports: CheckPorts, batch: Buffer, rules: ProduceRules, version: number): Sliced<PackedFields | BatchRefusal> {
  const refusal = checkFrame(batch, rules) ?? checkHeader(batch, rules, version)
  if (refusal !== undefined) return refusal
  // As in Kafka, a batch that was copied from a LogAppendTime topic gets its records' own timestamps back.
  if (attributesOf(batch) & BATCH_ATTRIBUTE.appendTime) {
    batch.writeUInt16BE(attributesOf(batch) & ~BATCH_ATTRIBUTE.appendTime, BATCH_AT.attributes)
    seal(batch)
  }
  const statedMs = readInt64(batch, BATCH_AT.newestTime)
  // Some clients leave the newest time out, and rely on the broker to find it.
  const isRead = needsRecords(rules) || codecOf(batch) === CODEC.none || statedMs < readInt64(batch, BATCH_AT.baseTime)
  const foundMs = isRead ? yield* checkRecords(ports, batch, rules) : statedMs
  if (foundMs instanceof BatchRefusal) return foundMs
  const newestMs = rules.hasAppendTime ? Math.floor(ports.clock.realtime()) : foundMs
  if (!Number.isSafeInteger(newestMs)) return new BatchRefusal(KAFKA_ERROR.invalidTimestamp, 'a timestamp is beyond 2^53 ms')
  if (rules.hasAppendTime || newestMs !== statedMs) {
    if (rules.hasAppendTime) batch.writeUInt16BE(attributesOf(batch) | BATCH_ATTRIBUTE.appendTime, BATCH_AT.attributes)
    writeInt64(batch, newestMs, BATCH_AT.newestTime)
    seal(batch)
  }
  batch.writeInt32BE(NONE, BATCH_AT.leaderEpoch)
  const { producer, producerEpoch, firstSequence } = producerSequenceOf(batch)
  const fields: Mutable<PackedFields> = {
    count: batch.readInt32BE(BATCH_AT.count),
    newestMs: Math.max(0, newestMs),
    producer,
    producerEpoch,
    firstSequence,
  }
  if (isTransactional(batch)) fields.transaction = 'data'
  return fields
}

const needsRecords = ({ trustsCompressed, isCompacted, timestampBounds, decompressedBytesMax }: ProduceRules): boolean =>
  trustsCompressed !== true || isCompacted || timestampBounds !== undefined || decompressedBytesMax !== undefined

/** Safe on unvalidated bytes. */
export const isTransactional = (batch: Buffer): boolean =>
  batch.length >= KAFKA_HEADER_BYTES && batch[BATCH_AT.magic] === KAFKA_MAGIC && (attributesOf(batch) & BATCH_ATTRIBUTE.transactional) !== 0

const NO_SEQUENCE: ProducerSequence = Object.freeze({ producer: NO_PRODUCER, producerEpoch: 0, firstSequence: 0 })

/** Safe on unvalidated bytes. Adds one to Kafka's producer id, which starts at 0. */
export function producerSequenceOf(batch: Buffer): ProducerSequence {
  const producer = batch.length < KAFKA_HEADER_BYTES ? NONE : readInt64(batch, BATCH_AT.producer)
  if (producer < 0) return NO_SEQUENCE
  const producerEpoch = batch.readInt16BE(BATCH_AT.producerEpoch)
  return { producer: producer + 1, producerEpoch, firstSequence: batch.readInt32BE(BATCH_AT.firstSequence) }
}

const invalid = (why: string): BatchRefusal => new BatchRefusal(KAFKA_ERROR.invalidRecord, why)
const corrupt = (why: string): BatchRefusal => new BatchRefusal(KAFKA_ERROR.corruptMessage, why)

function checkFrame(batch: Buffer, { batchBytesMax }: ProduceRules): BatchRefusal | undefined {
  if (batch.length <= BATCH_AT.magic) return invalid('a partition of the request has no batch')
  const magic = batch.readUInt8(BATCH_AT.magic)
  if (magic > KAFKA_MAGIC) return corrupt('the batch has an unknown format')
  if (magic < KAFKA_MAGIC) return invalid('only batches of format 2 (Kafka 0.11 and later) are taken')
  const length = BATCH_AT.leaderEpoch + batch.readInt32BE(BATCH_AT.length)
  if (length < KAFKA_HEADER_BYTES) return corrupt('the batch is shorter than its header')
  if (length > batch.length) return invalid('the batch is shorter than its declared length')
  if (length < batch.length) return invalid('a request may have only one batch for each partition')
  if (length > batchBytesMax) {
    const why = `the batch has more than ${batchBytesMax} bytes (max.message.bytes of the topic, or kafka.batch_bytes_max)`
    return new BatchRefusal(KAFKA_ERROR.messageTooLarge, why)
  }
  return batch.readUInt32BE(BATCH_AT.crc) === checksumOf(batch) ? undefined : corrupt('the CRC of the batch does not match its content')
}

function checkHeader(batch: Buffer, { hasAppendTime }: ProduceRules, version: number): BatchRefusal | undefined {
  const attributes = attributesOf(batch)
  if (attributes & BATCH_ATTRIBUTE.control) return invalid('clients may not write control batches')
  if (hasAppendTime && attributes & BATCH_ATTRIBUTE.appendTime)
    return new BatchRefusal(KAFKA_ERROR.invalidTimestamp, 'only the server may mark a batch as having the time of its append')
  if (readInt64(batch, 0) !== 0) return invalid('the base offset of a produced batch must be 0')
  const codec = codecOf(batch)
  if (codec > CODEC.zstd || (codec === CODEC.zstd && version < ZSTD_VERSION_MIN))
    return new BatchRefusal(KAFKA_ERROR.unsupportedCompressionType, `version ${version} of Produce has no codec ${codec}`)
  const count = batch.readInt32BE(BATCH_AT.count)
  if (count < 1 || count !== batch.readInt32BE(BATCH_AT.lastOffsetDelta) + 1)
    return invalid('the number of records in the batch does not fit its offsets')
  if (count > MESSAGES_MAX) return new BatchRefusal(KAFKA_ERROR.messageTooLarge, `the batch has more than ${MESSAGES_MAX} messages`)
  const producer = readInt64(batch, BATCH_AT.producer)
  if (producer < 0 && isTransactional(batch)) return invalid('a transactional batch needs a producer id')
  if (producer >= Number.MAX_SAFE_INTEGER) return invalid('the producer id was not issued by this server')
  if (producer >= 0 && (batch.readInt16BE(BATCH_AT.producerEpoch) < 0 || batch.readInt32BE(BATCH_AT.firstSequence) < 0))
    return invalid('a batch with a producer id needs an epoch and a sequence')
  return undefined
}

const UNTIMELY = "a timestamp is outside the topic's message.timestamp.before.max.ms or message.timestamp.after.max.ms"

const timestampCheck =
  ({ beforeMs, afterMs }: NonNullable<ProduceRules['timestampBounds']>, nowMs: number) =>
  (timeMs: number): boolean =>
    timeMs !== NONE && (nowMs - timeMs > beforeMs || timeMs - nowMs > afterMs)

/** The limit on a record together with its length field. */
const recordBytesMaxOf = (batch: Buffer, { decompressedBytesMax: bytes }: ProduceRules): number =>
  bytes === undefined || codecOf(batch) === CODEC.none ? Number.POSITIVE_INFINITY : bytes + varintBytes(zigzag(bytes))

/** Returns the newest time of a record. */
function* checkRecords({ clock, compression }: CheckPorts, batch: Buffer, rules: ProduceRules): Sliced<number | BatchRefusal> {
  const { isCompacted, timestampBounds } = rules
  const isUntimely = timestampBounds && timestampCheck(timestampBounds, clock.realtime())
  const recordBytesMax = recordBytesMaxOf(batch, rules)
  let newestMs = NONE
  let culprits: number[] | undefined
  let hasUntimely = false
  try {
    const records = yield* openRecords(compression, batch, STRICT)
    for (let index = 0; culprits?.length !== RECORD_ERRORS_MAX && records.next(); index++) {
      if (records.end - records.start > recordBytesMax) return invalid("a record is above the topic's max.decompressed.message.bytes")
      const isKeyless = isCompacted && records.key.isNull
      if (isKeyless || isUntimely?.(records.timeMs)) {
        hasUntimely ||= !isKeyless
        culprits ??= []
        culprits.push(index)
      }
      newestMs = Math.max(newestMs, records.timeMs)
      do if (records.endsSlice(CHECK_SLICE_BYTES)) yield
      while (records.nextHeader())
    }
  } catch (error) {
    return unreadableRefusal(error)
  }
  if (culprits === undefined) return newestMs
  if (hasUntimely) return new BatchRefusal(KAFKA_ERROR.invalidTimestamp, UNTIMELY, culprits)
  return new BatchRefusal(KAFKA_ERROR.invalidRecord, 'a compacted topic takes no message without a key', culprits)
}

/** Maps a failure to decompress or parse the records. */
export function unreadableRefusal(error: unknown): BatchRefusal {
  if (!isPlatformError(error)) throw error
  return new BatchRefusal(error.code === ERROR_CODES.tooLarge ? KAFKA_ERROR.messageTooLarge : KAFKA_ERROR.invalidRecord, messageOf(error))
}
