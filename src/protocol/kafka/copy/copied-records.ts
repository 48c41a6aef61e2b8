// SPDX-License-Identifier: Apache-2.0
// Turns the committed batches of a partition into the records that put them at the same offsets of another log.
//
// A log has no holes, so an empty marker takes the offsets of aborted records, control batches and whatever compaction has removed.
// Fetch omits it. A gap at the end therefore ends with a control batch, or no consumer could reach the end offset.
import { crc32c } from '#base/binary/crc32c'
import { joinCrc32c } from '#base/binary/crc32c-join'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import { COPIED_COUNT_MAX, copiedAt, NO_PRODUCER, type PackedFields } from '#contract/record/packed-record'
import { emptiedBatch } from '../record/compact-batch.ts'
import { CODEC } from '../record/compression/decompress.ts'
import { encodeControlBatch } from '../record/control-batch.ts'
import { attributesOf, BATCH_AT, BATCH_ATTRIBUTE, checksumOf, codecOf, KAFKA_HEADER_BYTES, NONE, readInt64 } from '../record/kafka-batch.ts'

export interface CommittedBatch {
  readonly bytes: Buffer
  readonly base: Position
  readonly end: Position
}

/** The offsets in [from, to) have no committed records but those of `batches`. */
export interface CommittedRange {
  readonly from: Position
  readonly to: Position
  readonly batches: readonly CommittedBatch[]
}

export interface CopiedRecord {
  readonly fields: PackedFields
  readonly payload: Buffer
}

/**
 * `batches` are the committed ones from the offset `from` up to `next`, with valid CRCs. The first may begin before `from`. Throws
 * dataDamaged for a batch that a log cannot hold.
 */
export function rangeOf(from: Position, batches: readonly Buffer[], next: Position): CommittedRange {
  let end = 0
  const committed = batches.map((bytes) => {
    const base = readInt64(bytes, BATCH_AT.baseOffset)
    if (codecOf(bytes) > CODEC.zstd) throw damaged(base, `has the unknown codec ${codecOf(bytes)}`)
    const [offsets, count] = [bytes.readInt32BE(BATCH_AT.lastOffsetDelta) + 1, bytes.readInt32BE(BATCH_AT.count)]
    if (base < end || offsets < Math.max(1, count) || count < 0 || offsets > COPIED_COUNT_MAX || !Number.isSafeInteger(base + offsets))
      throw damaged(base, 'has impossible offsets')
    end = base + offsets
    return { bytes, base, end }
  })
  return { from: Math.min(from, committed[0]?.base ?? from), to: Math.max(from, end, next), batches: committed }
}

/** Splits the whole batches that a log has served. Throws dataDamaged for an invalid one. */
export function storedBatches(records: Buffer): readonly Buffer[] {
  const batches: Buffer[] = []
  for (let at = 0; at < records.length; ) {
    const bytes = records.subarray(at, at + BATCH_AT.leaderEpoch + records.readInt32BE(at + BATCH_AT.length))
    if (bytes.length < KAFKA_HEADER_BYTES || bytes.readUInt32BE(BATCH_AT.crc) !== checksumOf(bytes))
      throw damaged(readInt64(records, at), 'does not match its CRC')
    at += bytes.length
    batches.push(bytes)
  }
  return batches
}

const damaged = (base: Position, why: string): PlatformError =>
  new PlatformError(ERROR_CODES.dataDamaged, `the batch at offset ${base} ${why}`)

/** The records that continue a log from `position` to the end of the range. Throws conflict if that is inside a batch. */
export function* recordsFrom(
  position: Position,
  { to, batches }: CommittedRange,
  isHistory: boolean,
  nowMs: number,
): Generator<CopiedRecord> {
  let at = position
  for (const { bytes, base, end } of batches) {
    if (end <= at) continue
    if (base < at) throw new PlatformError(ERROR_CODES.conflict, `the copy ends at offset ${at}, inside a batch of its source`)
    yield* gap(at, base)
    const newestMs = readInt64(bytes, BATCH_AT.newestTime)
    const fields = { count: end - base, newestMs: Math.min(Math.max(0, newestMs), Number.MAX_SAFE_INTEGER), ...copiedAt(base, isHistory) }
    yield { fields, payload: withoutProducer(bytes) }
    at = end
  }
  if (at >= to) return
  yield* gap(at, to - 1)
  yield markerAt(to - 1, 1, controlBatch(nowMs))
}

/** The source's producer ids mean other producers here, and its transactions have no markers in the copy. */
function withoutProducer(batch: Buffer): Buffer {
  const copy = Buffer.from(batch)
  copy.writeInt32BE(NONE, BATCH_AT.leaderEpoch)
  copy.writeUInt16BE(attributesOf(copy) & ~BATCH_ATTRIBUTE.transactional, BATCH_AT.attributes)
  copy.fill(0xff, BATCH_AT.producer, BATCH_AT.count)
  // A CRC is linear, so the change of the header gives the new one without another pass over the records.
  const headerChange = crc32c(batch, 0, BATCH_AT.attributes, BATCH_AT.count) ^ crc32c(copy, 0, BATCH_AT.attributes, BATCH_AT.count)
  copy.writeUInt32BE(joinCrc32c(headerChange >>> 0, batch.readUInt32BE(BATCH_AT.crc), batch.length - BATCH_AT.count), BATCH_AT.crc)
  return copy
}

const controlBatch = (nowMs: number): Buffer =>
  encodeControlBatch({ producer: NO_PRODUCER, epoch: NONE, coordinatorEpoch: 0, isCommit: true }, Math.floor(nowMs))

function* gap(from: Position, to: Position): Generator<CopiedRecord> {
  for (let at = from; at < to; at += COPIED_COUNT_MAX)
    yield markerAt(at, Math.min(COPIED_COUNT_MAX, to - at), emptiedBatch(controlBatch(0)).payload)
}

const markerAt = (position: Position, count: number, payload: Buffer): CopiedRecord => ({
  fields: { count, newestMs: 0, ...copiedAt(position, false), transaction: 'commit' },
  payload,
})
