// SPDX-License-Identifier: Apache-2.0
// Encodes batches as a pack, in short steps. `format/pack-directory.ts` has the grammar.

import { LoopShare } from '#base/async/loop-share'
import { ByteCopier } from '#base/binary/byte-copier'
import { writeVarint, zigzag } from '#base/binary/varint'
import type { Clock } from '#base/port/clock'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { PackMetadata } from '../../log/archived/pack.ts'
import { encodeNames } from './format/column-names.ts'
import { boundOf, PackDirectory, PieceNumbers, readTrailer } from './format/pack-directory.ts'
import {
  assignColumns,
  type BandPlan,
  DEFAULT_SHAPE,
  type PackShape,
  type RecordScan,
  scanRecords,
  type TopicSlot,
} from './format/pack-layout.ts'
import { MarksWriter, RECORD_AT } from './format/piece-codec.ts'
import type { PackHead, StoredHead } from './pack-head.ts'
import { checksumOf, copyInSteps, runSteps, STEP_BYTES, STEP_ITEMS, type Steps } from './steps.ts'

export type { PackHead }

export interface WrittenPack {
  readonly parts: readonly Buffer[]
  readonly facts: PackMetadata
}

/** The records of `batches` ascend, and there is at least one. The same input gives the same bytes. */
export function writePack(clock: Clock, head: PackHead, batches: readonly RecordBatch[], shape = DEFAULT_SHAPE): Promise<WrittenPack> {
  return runSteps(new LoopShare(clock), write(head, batches, shape))
}

function* write(head: PackHead, batches: readonly RecordBatch[], shape: PackShape): Steps<WrittenPack> {
  const records = yield* scanRecords(batches, shape)
  const { bands, oldestMs, newestPackedMs } = records
  const { columns: topics, bloom } = yield* assignColumns(records, shape)
  const columns = topics.map((names) => ({ first: boundOf(names[0] as string), last: boundOf(names.at(-1) as string) }))
  const numbers = new PieceNumbers({ bands, columns })
  const facts: StoredHead['facts'] = {
    oldestMs,
    newestMs: bands.reduce((newestMs, band) => Math.max(newestMs, band.newestMs), 0),
    ...(newestPackedMs === undefined ? {} : { newestPackedMs }),
    records: records.positionCount,
  }

  const lengths = new Float64Array(numbers.head + 1)
  /** The pieces other than cells, by their numbers. */
  const small = yield* measureCells(records, numbers, lengths)
  for (const [column, names] of topics.entries()) small.set(numbers.names(column), yield* encodeNames(names))
  for (const [index, band] of bands.entries()) small.set(numbers.times(index), band.closeTimes())
  small.set(numbers.head, Buffer.from(JSON.stringify({ head, facts } satisfies StoredHead)))
  for (const [index, bytes] of small) lengths[index] = bytes.length
  const offsets = new Float64Array(lengths.length + 1)
  for (let index = 0; index < lengths.length; index++) offsets[index + 1] = (offsets[index] as number) + (lengths[index] as number)

  const body = Buffer.allocUnsafeSlow(offsets[lengths.length] as number)
  for (const [index, bytes] of small) {
    yield* copyInSteps(bytes, body, offsets[index] as number)
    yield
  }
  yield* fillCells(batches, records, numbers, body, offsets.slice())
  const crcs = new Uint32Array(lengths.length)
  for (let index = 0; index < crcs.length; index++) {
    if (lengths[index] === 0) continue
    crcs[index] = yield* checksumOf(body.subarray(offsets[index], offsets[index + 1]))
    yield
  }
  const directory = new PackDirectory({ bands, columns, bloom, offsets, crcs }).encode()
  return { parts: [body, directory], facts: { ...facts, bytes: body.length + directory.length, ...readTrailer('', directory) } }
}

/** Sets the lengths of the cells, and returns the pieces `places`. */
function* measureCells(records: RecordScan, numbers: PieceNumbers, lengths: Float64Array): Steps<Map<number, Buffer>> {
  const { bands, topicOf, bytesOf, deltaOf } = records
  const base = (bands[0] as BandPlan).position
  const pieces = new Map<number, Buffer>()
  let record = 0
  for (const [band, { recordCount }] of bands.entries()) {
    const places = new MarksWriter()
    let before = -1
    for (const end = record + recordCount; record < end; record++) {
      const { column } = topicOf[record] as TopicSlot
      const cell = numbers.cell(column, band)
      lengths[cell] = (lengths[cell] as number) + (bytesOf[record] as number)
      if (column !== before) places.add(base + (deltaOf[record] as number), column)
      before = column
      if (record % STEP_ITEMS === 0) yield
    }
    pieces.set(numbers.places(band), places.written)
  }
  return pieces
}

/** `ends` holds the write offset of each piece. */
function* fillCells(
  batches: readonly RecordBatch[],
  records: RecordScan,
  numbers: PieceNumbers,
  body: Buffer,
  ends: Float64Array,
): Steps<void> {
  const { bands, topicOf, deltaOf } = records
  const [cursor, copier] = [new RecordCursor(), new ByteCopier()]
  let [record, band, stepBytes] = [0, 0, 0]
  for (const batch of batches) {
    const timeMs = batch.appendTimeMs
    for (cursor.reset(batch); cursor.next(); record++) {
      if (cursor.position === bands[band + 1]?.position) band++
      const { column, index } = topicOf[record] as TopicSlot
      const cell = numbers.cell(column, band)
      const at = writeVarint(body, zigzag(timeMs - (bands[band] as BandPlan).timeMs), ends[cell] as number)
      const length = cursor.end - cursor.start
      if (length > STEP_BYTES) yield* copyInSteps(batch.bytes.subarray(cursor.start, cursor.end), body, at)
      else copier.copy(body, at, batch.bytes, cursor.start, cursor.end)
      body.writeUInt16BE(index, at + RECORD_AT.topic)
      body.writeUInt32BE(deltaOf[record] as number, at + RECORD_AT.positionDelta)
      ends[cell] = at + length
      stepBytes += length
      if (stepBytes < STEP_BYTES && record % STEP_ITEMS !== 0) continue
      stepBytes = 0
      yield
    }
  }
}
