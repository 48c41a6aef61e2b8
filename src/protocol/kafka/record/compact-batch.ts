// SPDX-License-Identifier: Apache-2.0
// Removes records from a batch for log compaction. The header keeps its base timestamp, last offset delta and producer, so records
// keep their offsets and consumers still advance past the whole batch (D-808).

import { awaited, type Sliced } from '#base/async/slicer'
import { SLICE_BYTES } from '#base/compression/output'
import { isPlatformError } from '#base/error'
import type { Compression } from '#base/port/compression'
import type { KeepsMessage, Remainder } from '#contract/client/partition-client'
import { CODEC } from './compression/decompress.ts'
import { attributesOf, BATCH_AT, BATCH_ATTRIBUTE, codecOf, KAFKA_HEADER_BYTES, NONE, readInt64, seal, writeInt64 } from './kafka-batch.ts'
import { openRecords } from './kafka-record-cursor.ts'

/** The records that stay. */
interface Kept {
  /** All records, decompressed. */
  readonly bytes: Buffer
  /** Start and end of each stretch of records that stay, one after the other. */
  readonly bounds: number[]
  count: number
  newestMs: number
}

export function* compactBatch(compression: Compression, batch: Buffer, keeps: KeepsMessage): Sliced<Remainder> {
  const kept = yield* keptOf(compression, batch, keeps)
  if (kept === undefined || kept.count === batch.readInt32BE(BATCH_AT.count)) return 'all'
  if (kept.count === 0) return 'none'
  const plain = yield* joined(kept)
  const zipped = codecOf(batch) === CODEC.none ? undefined : yield* gzip(compression, plain)
  const isZipped = zipped !== undefined && zipped.length < plain.length
  return withRecords(batch, isZipped ? zipped : plain, isZipped ? CODEC.gzip : CODEC.none, kept)
}

export type ReducedBatch = Exclude<Remainder, string>

/** A batch without records, which still takes its offsets and its producer's sequence numbers. */
export const emptiedBatch = (batch: Buffer): ReducedBatch =>
  withRecords(batch, Buffer.alloc(0), CODEC.none, { count: 0, newestMs: readInt64(batch, BATCH_AT.newestTime) })

function withRecords(batch: Buffer, records: Buffer, codec: number, kept: Pick<Kept, 'count' | 'newestMs'>): ReducedBatch {
  const payload = Buffer.concat([batch.subarray(0, KAFKA_HEADER_BYTES), records])
  payload.writeInt32BE(payload.length - BATCH_AT.leaderEpoch, BATCH_AT.length)
  payload.writeUInt16BE((attributesOf(batch) & ~BATCH_ATTRIBUTE.codecMask) | codec, BATCH_AT.attributes)
  writeInt64(payload, kept.newestMs, BATCH_AT.newestTime)
  payload.writeInt32BE(kept.count, BATCH_AT.count)
  seal(payload)
  return { payload, newestMs: Math.max(0, kept.newestMs) }
}

/** Undefined for a batch that can't be read. */
function* keptOf(compression: Compression, batch: Buffer, keeps: KeepsMessage): Sliced<Kept | undefined> {
  try {
    const records = yield* openRecords(compression, batch)
    const kept: Kept = { bytes: records.bytes, bounds: [], count: 0, newestMs: NONE }
    const { bounds } = kept
    const key = { bytes: records.bytes, start: 0, end: 0 }
    while (records.next()) {
      if (records.endsSlice()) yield
      key.start = records.key.start
      key.end = records.key.end
      if (!keeps(records.offsetDelta, records.key.isNull ? undefined : key, records.value.isNull)) continue
      if (bounds.at(-1) === records.start) bounds[bounds.length - 1] = records.end
      else bounds.push(records.start, records.end)
      kept.count++
      kept.newestMs = Math.max(kept.newestMs, records.timeMs)
    }
    return Number.isSafeInteger(kept.newestMs) ? kept : undefined
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return undefined
  }
}

function* joined({ bytes, bounds }: Kept): Sliced<Buffer> {
  const plain = Buffer.allocUnsafe(bytes.length)
  let size = 0
  for (let at = 0, pauseAt = SLICE_BYTES; at < bounds.length; at += 2) {
    size += bytes.copy(plain, size, bounds[at], bounds[at + 1])
    if (size < pauseAt) continue
    pauseAt = size + SLICE_BYTES
    yield
  }
  return plain.subarray(0, size)
}

function* gzip(compression: Compression, plain: Buffer): Sliced<Buffer> {
  return plain.length <= SLICE_BYTES ? compression.gzip(plain) : yield* awaited(() => compression.gzipAsync(plain))
}
