// SPDX-License-Identifier: Apache-2.0
// Decides where the records of a pack go: cuts positions into bands and topics into columns. Copies nothing.
import { assert } from '#base/assert'
import { varintBytes, zigzag } from '#base/binary/varint'
import { SortedKeys } from '#base/collection/sorted-keys'
import { BATCH_HEADER_BYTES, RECORD_HEADER_BYTES, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { STEP_ITEMS, type Steps } from '../steps.ts'
import { MarksWriter } from './piece-codec.ts'
import { TopicBloom } from './topic-bloom.ts'

/** Tuning parameters of the writer. Readers do not depend on them. */
export interface PackShape {
  /** A reader of all topics has one band in memory. */
  readonly bandBytes: number
  readonly bandRecords: number
  /** Target count; a reader of one topic fetches one column. Topics are never split, so there may be up to twice as many. */
  readonly columnCount: number
  /** Fewer bytes are not worth a request. */
  readonly columnBytesMin: number
}

export const DEFAULT_SHAPE: PackShape = { bandBytes: 2 * 1024 * 1024, bandRecords: 32_768, columnCount: 128, columnBytesMin: 64 * 1024 }

export interface TopicSlot {
  /** Size of the topic's name and records. */
  bytes: number
  column: number
  /** Index among the column's names. */
  index: number
}

/** Result of the first pass over a pack's records. Per-record arrays are indexed across all batches. */
export interface RecordScan {
  readonly bands: readonly BandPlan[]
  readonly topics: ReadonlyMap<string, TopicSlot>
  readonly sorted: SortedKeys
  readonly topicOf: readonly TopicSlot[]
  /** Encoded size of each record in its cell. */
  readonly bytesOf: Uint32Array
  readonly deltaOf: Uint32Array
  readonly bytes: number
  readonly positionCount: number
  readonly oldestMs: number
  readonly newestPackedMs: number | undefined
}

/** Time resolution of the marks. */
const MARK_MS = 100
/** The width of `topic` in a record. */
const COLUMN_TOPICS_MAX = 0xffff

export class BandPlan {
  readonly position: number
  readonly timeMs: number
  newestMs: number
  bytes = 0
  recordCount = 0
  readonly #times = new MarksWriter()
  /** Start of the mark that is still open. */
  #markPosition: number
  #markMs: number

  constructor(position: number, timeMs: number) {
    this.position = this.#markPosition = position
    this.timeMs = this.newestMs = this.#markMs = timeMs
  }

  /** Returns the record's encoded size in its cell. */
  add(record: RecordCursor, timeMs: number): number {
    if (timeMs >= this.#markMs + MARK_MS) {
      this.#times.add(this.#markPosition, this.newestMs)
      this.#markPosition = record.position
      this.#markMs = timeMs
    }
    if (timeMs > this.newestMs) this.newestMs = timeMs
    const bytes = varintBytes(zigzag(timeMs - this.timeMs)) + record.end - record.start
    this.bytes += bytes
    this.recordCount++
    return bytes
  }

  /** The piece `times`. Called once, after the last record. */
  closeTimes(): Buffer {
    this.#times.add(this.#markPosition, this.newestMs)
    return this.#times.written
  }
}

export function* scanRecords(batches: readonly RecordBatch[], shape: PackShape): Steps<RecordScan> {
  const countMax = yield* recordCountMax(batches)
  const [bytesOf, deltaOf] = [new Uint32Array(countMax), new Uint32Array(countMax)]
  const [topics, sorted, cursor] = [new Map<string, TopicSlot>(), new SortedKeys(), new RecordCursor()]
  const topicOf: TopicSlot[] = []
  const bands: BandPlan[] = []
  let band: BandPlan | undefined
  let newestPackedMs: number | undefined
  let [bytes, positionCount, end, oldestMs] = [0, 0, 0, Number.POSITIVE_INFINITY]
  for (const batch of batches) {
    const timeMs = batch.appendTimeMs
    const slots = new Array<TopicSlot | undefined>(batch.topics.length)
    oldestMs = Math.min(oldestMs, timeMs)
    for (cursor.reset(batch); cursor.next(); ) {
      assert(cursor.position >= end, 'the records of a pack ascend')
      end = cursor.position + cursor.count
      if (band === undefined || band.bytes + cursor.end - cursor.start > shape.bandBytes || band.recordCount === shape.bandRecords) {
        band = new BandPlan(cursor.position, timeMs)
        bands.push(band)
      }
      const name = batch.topics[cursor.topic] as string
      let slot = slots[cursor.topic] ?? topics.get(name)
      if (slot === undefined) {
        slot = { bytes: name.length, column: 0, index: 0 }
        bytes += name.length
        topics.set(name, slot)
        sorted.add(name)
      }
      slots[cursor.topic] = slot
      const recordBytes = band.add(cursor, timeMs)
      slot.bytes += recordBytes
      bytes += recordBytes
      positionCount += cursor.count
      const packed = cursor.packed
      if (packed !== undefined) newestPackedMs = Math.max(newestPackedMs ?? 0, packed.newestMs)
      bytesOf[topicOf.length] = recordBytes
      deltaOf[topicOf.length] = cursor.position - (bands[0] as BandPlan).position
      if (topicOf.push(slot) % STEP_ITEMS === 0) yield
    }
  }
  assert(bands[0] !== undefined && end - bands[0].position < 2 ** 32, 'a pack has records, and their positions span less than 2^32')
  return { bands, topics, sorted, topicOf, bytesOf, deltaOf, bytes, positionCount, oldestMs, newestPackedMs }
}

function* recordCountMax(batches: readonly RecordBatch[]): Steps<number> {
  let count = 0
  for (let index = 0; index < batches.length; index++) {
    const batch = batches[index] as RecordBatch
    count += Math.min(batch.recordCount, Math.floor((batch.recordsEnd - BATCH_HEADER_BYTES) / RECORD_HEADER_BYTES))
    if (index % STEP_ITEMS === 0) yield
  }
  return count
}

/** Assigns topics to columns. A large topic gets its own column, so that its neighbours stay cheap to read. */
export function* assignColumns({ topics, sorted, bytes }: RecordScan, shape: PackShape): Steps<{ columns: string[][]; bloom: TopicBloom }> {
  const bytesMax = Math.max(shape.columnBytesMin, bytes / shape.columnCount)
  const bloom = TopicBloom.sizedFor(topics.size)
  let column: string[] = []
  let columnBytes = 0
  const columns = [column]
  for (const name of sorted.after(undefined)) {
    const slot = topics.get(name) as TopicSlot
    if (column.length > 0 && (columnBytes + slot.bytes > bytesMax || column.length === COLUMN_TOPICS_MAX)) {
      column = []
      columnBytes = 0
      columns.push(column)
    }
    slot.column = columns.length - 1
    slot.index = column.push(name) - 1
    columnBytes += slot.bytes
    bloom.add(name)
    if (slot.index % STEP_ITEMS === 0) yield
  }
  return { columns, bloom }
}
