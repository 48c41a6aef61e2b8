// SPDX-License-Identifier: Apache-2.0
// Turns what a read-committed Fetch returns into the records that put its committed batches at the same offsets of another log.
//
// A log has no holes, so an empty marker takes the offsets of aborted records, control batches and whatever compaction has removed.
// Fetch omits it. A gap at the end therefore ends with a control batch, or no consumer could reach the end offset.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import { COPIED_COUNT_MAX, copiedAt, NO_PRODUCER, type PackedFields } from '#contract/record/packed-record'
import { emptiedBatch } from '../record/compact-batch.ts'
import { CODEC } from '../record/compression/decompress.ts'
import { encodeControlBatch } from '../record/control-batch.ts'
import {
  attributesOf,
  BATCH_AT,
  BATCH_ATTRIBUTE,
  checksumOf,
  codecOf,
  isControl,
  KAFKA_HEADER_BYTES,
  KAFKA_MAGIC,
  NONE,
  readInt64,
  seal,
} from '../record/kafka-batch.ts'

/** One partition of a Fetch response. */
export interface FetchedRecords {
  /** The offset that was asked for. The first batch may begin before it. */
  readonly from: Position
  /** The source's log start offset. */
  readonly first: Position
  /** The last batch may be cut off. */
  readonly records: Buffer
  readonly aborted: readonly { readonly producer: number; readonly firstOffset: Position }[]
  /** Set if the source is known to have no further committed record before this offset. */
  readonly next?: Position | undefined
}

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

/** Throws dataVersion for an old record format, and dataDamaged for an invalid batch. */
export function committedIn({ from, records, aborted, next = from }: FetchedRecords): CommittedRange {
  const upcoming = aborted.toSorted((a, b) => b.firstOffset - a.firstOffset)
  const aborting = new Set<number>()
  const batches: CommittedBatch[] = []
  let to = from
  for (const batch of batchesIn(records, from)) {
    const { bytes, end } = batch
    const producer = readInt64(bytes, BATCH_AT.producer)
    to = Math.max(to, end)
    for (let one = upcoming.at(-1); one !== undefined && one.firstOffset < end; one = upcoming.at(-1)) {
      aborting.add(one.producer)
      upcoming.pop()
    }
    const isAborted = (attributesOf(bytes) & BATCH_ATTRIBUTE.transactional) !== 0 && aborting.has(producer)
    if (isControl(bytes)) aborting.delete(producer)
    else if (!isAborted && end > from && bytes.readInt32BE(BATCH_AT.count) > 0) batches.push(batch)
  }
  return { from: Math.min(from, batches[0]?.base ?? from), to: Math.max(to, next), batches }
}

function* batchesIn(records: Buffer, from: Position): Generator<CommittedBatch> {
  for (let at = 0, end = 0; at + BATCH_AT.magic < records.length; ) {
    const base = readInt64(records, at)
    const invalid = (why: string): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, `the batch at offset ${base} ${why}`)
    const magic = records[at + BATCH_AT.magic]
    if (magic !== KAFKA_MAGIC)
      throw new PlatformError(
        ERROR_CODES.dataVersion,
        `the records at offset ${Math.max(from, base)} have format ${magic}; only format 2 can be copied`,
      )
    const length = BATCH_AT.leaderEpoch + records.readInt32BE(at + BATCH_AT.length)
    if (length < KAFKA_HEADER_BYTES) throw invalid('has an impossible length')
    if (at + length > records.length) return
    const bytes = records.subarray(at, at + length)
    if (bytes.readUInt32BE(BATCH_AT.crc) !== checksumOf(bytes)) throw invalid('does not match its CRC')
    if (codecOf(bytes) > CODEC.zstd) throw invalid(`has the unknown codec ${codecOf(bytes)}`)
    const [offsets, count] = [bytes.readInt32BE(BATCH_AT.lastOffsetDelta) + 1, bytes.readInt32BE(BATCH_AT.count)]
    if (base < end || offsets < Math.max(1, count) || count < 0 || offsets > COPIED_COUNT_MAX || !Number.isSafeInteger(base + offsets))
      throw invalid('has impossible offsets')
    end = base + offsets
    at += length
    yield { bytes, base, end }
  }
}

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
  seal(copy)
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
