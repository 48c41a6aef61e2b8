// SPDX-License-Identifier: Apache-2.0
// Assembles a batch from records in cells. Unlike `RecordBatchBuilder` it knows all records in advance, so it copies each once, copies
// names as bytes, and spreads a huge record over several steps.
import { BY_VIEW_MAX, copyByViews, viewOf } from '#base/binary/byte-copier'
import type { Position } from '#contract/client/engine-client'
import { AT, BATCH_HEADER_BYTES, writeBatchHeader } from '#contract/record/batch-header'
import { ATTRIBUTE, positionsAt, RecordBatch } from '#contract/record/record-batch'
import type { ColumnNames } from './format/column-names.ts'
import { type Cell, RECORD_AT } from './format/piece-codec.ts'
import { checksumOf, copyInSteps, STEP_BYTES, STEP_ITEMS, type Steps } from './steps.ts'

export interface NamedCell {
  readonly names: ColumnNames
  readonly cell: Cell
}

interface Memory {
  readonly bytes: Buffer
  readonly view: DataView
}

const RECORDS_MAX = 4 * STEP_ITEMS

export class BatchAssembly {
  readonly #base: Position
  /** For each record: its cell, where it begins there, and the index of its topic in the batch. */
  readonly #cells: NamedCell[] = []
  readonly #starts: number[] = []
  readonly #topicIndexes: number[] = []
  /** For each topic of the batch: its column, and its index there. */
  readonly #columns: ColumnNames[] = []
  readonly #nameIndexes: number[] = []
  #count = 0
  #recordsBytes = 0
  /** Upper bound that assumes every record has a different topic. */
  #namesBytesMax = 0
  #timeMs = 0

  /** `base` is the origin of the pack's position deltas. */
  constructor(base: Position) {
    this.#base = base
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** Whether a record with this append time may join the batch. */
  accepts(timeMs: number): boolean {
    if (this.#count === 0) return true
    return timeMs === this.#timeMs && this.#count < RECORDS_MAX && this.#recordsBytes + this.#namesBytesMax < STEP_BYTES
  }

  /** Adds the record at `start` and returns its length. */
  add(source: NamedCell, start: number, timeMs: number): number {
    const { view } = source.cell
    const length = view.getUint32(start)
    this.#cells[this.#count] = source
    this.#starts[this.#count++] = start
    this.#recordsBytes += length
    this.#namesBytesMax += source.names.bytesOf(view.getUint16(start + RECORD_AT.topic))
    this.#timeMs = timeMs
    return length
  }

  /** Builds the batch and resets the assembly. */
  *build(): Steps<RecordBatch> {
    const topics: string[] = []
    const recordsEnd = BATCH_HEADER_BYTES + this.#recordsBytes
    const bytes = Buffer.allocUnsafe(recordsEnd + this.#numberTopics(topics))
    const target = { bytes, view: viewOf(bytes) }
    // Only the last record can be huge: after it the batch is full.
    const { cell } = this.#cells[this.#count - 1] as NamedCell
    const start = this.#starts[this.#count - 1] as number
    const length = cell.view.getUint32(start)
    if (length > STEP_BYTES) yield* copyInSteps(cell.bytes.subarray(start, start + length), bytes, recordsEnd - length)
    const firstDelta = this.#writeRecords(target, topics.length)
    for (let index = 0, at = recordsEnd; index < topics.length; index++) {
      const [names, name] = [this.#columns[index] as ColumnNames, this.#nameIndexes[index] as number]
      at = copy(target, at, names, names.starts[name] as number, names.bytesOf(name))
    }
    target.view.setUint32(AT.crc, yield* checksumOf(bytes, AT.checked))
    const batch = new RecordBatch(bytes, topics)
    batch.stamp(this.#base + firstDelta, this.#timeMs, 0)
    this.#count = this.#recordsBytes = this.#namesBytesMax = 0
    return batch
  }

  /** Gives each record the index of its topic in `topics`. Returns the bytes that the names take. */
  #numberTopics(topics: string[]): number {
    let bytes = 0
    for (let record = 0; record < this.#count; record++) {
      const { names, cell } = this.#cells[record] as NamedCell
      const name = cell.view.getUint16((this.#starts[record] as number) + RECORD_AT.topic)
      let index = names.batchIndexes[name] as number
      if (index >= topics.length || this.#columns[index] !== names || this.#nameIndexes[index] !== name) {
        index = names.batchIndexes[name] = topics.push(names.topic(name)) - 1
        this.#columns[index] = names
        this.#nameIndexes[index] = name
        bytes += names.bytesOf(name)
      }
      this.#topicIndexes[record] = index
    }
    return bytes
  }

  /**
   * Writes the header and the records. A huge record is already copied and only patched. Returns the first record's position delta in
   * the pack.
   */
  #writeRecords(target: Memory, topicCount: number): number {
    const { view } = target
    const content = { attributes: 0, qosMax: 0, topicCount, recordCount: 0 }
    let at = BATCH_HEADER_BYTES
    let firstDelta = 0
    for (let record = 0; record < this.#count; record++) {
      const { cell } = this.#cells[record] as NamedCell
      const start = this.#starts[record] as number
      const length = cell.view.getUint32(start)
      if (length <= STEP_BYTES) copy(target, at, cell, start, length)
      const delta = view.getUint32(at + RECORD_AT.positionDelta)
      if (record === 0) firstDelta = delta
      view.setUint32(at + RECORD_AT.positionDelta, delta - firstDelta)
      view.setUint16(at + RECORD_AT.topic, this.#topicIndexes[record] as number)
      const attributes = view.getUint16(at + RECORD_AT.attributes)
      content.attributes |= attributes
      content.qosMax = Math.max(content.qosMax, attributes & ATTRIBUTE.qosMask)
      content.recordCount += positionsAt(target.view, at)
      at += length
    }
    writeBatchHeader(target.bytes, content, at)
    return firstDelta
  }
}

/** Returns the offset after the copied bytes. */
function copy(target: Memory, to: number, source: Memory, start: number, length: number): number {
  if (length <= BY_VIEW_MAX) return copyByViews(target.view, to, source.view, start, start + length)
  return to + source.bytes.copy(target.bytes, to, start, start + length)
}
