// SPDX-License-Identifier: Apache-2.0
// Merges the cells of a band in the order of the log, and makes batches of the wanted records: one for each append time.
import { Heap } from '#base/heap'
import type { Position } from '#contract/client/engine-client'
import { positionsAt, type RecordBatch, RecordBatchBuilder } from '#contract/record/record-batch'
import { type Cell, lastUpTo, type Names, RECORD_AT } from './format/piece-codec.ts'
import type { PageRequest } from './pack-reads.ts'
import { STEP_BYTES, STEP_ITEMS, type Steps } from './steps.ts'

export interface NamedCell {
  readonly names: Names
  readonly cell: Cell
}

export interface LoadedBand {
  readonly timeMs: number
  readonly cells: readonly NamedCell[]
}

/** A batch is sealed in one step. */
const BATCH_BYTES_MAX = STEP_BYTES
const BATCH_RECORDS_MAX = 8 * STEP_ITEMS

/** Stands at a record of a cell. */
class CellCursor {
  readonly cell: Cell
  readonly #topics: readonly string[]
  index = 0
  /** Position delta of the record; Infinity after the last. */
  delta = 0

  /** Begins at the first record that ends after the position delta `from`. */
  constructor({ names, cell }: NamedCell, from: number) {
    this.cell = cell
    this.#topics = names.topics
    this.moveTo(Math.max(0, lastUpTo(cell.deltas, from)))
    if (this.delta + this.count <= from) this.moveTo(this.index + 1)
  }

  get start(): number {
    return this.cell.starts[this.index] as number
  }

  get count(): number {
    return positionsAt(this.cell.bytes, this.start)
  }

  get topic(): string {
    return this.#topics[this.cell.bytes.readUInt16BE(this.start + RECORD_AT.topic)] as string
  }

  moveTo(index: number): void {
    this.index = index
    this.delta = index < this.cell.deltas.length ? (this.cell.deltas[index] as number) : Number.POSITIVE_INFINITY
  }
}

export class PageBuilder {
  readonly #base: Position
  readonly #builder = new RecordBatchBuilder()
  readonly #batches: RecordBatch[] = []
  /** Of the batch that is being built: position delta of its first record, and append time. */
  #firstDelta = 0
  #timeMs = 0
  /** Of the page so far. */
  #bytes = 0
  #positionCount = 0

  /** `base`: what the position deltas of the pack count from. */
  constructor(base: Position) {
    this.#base = base
  }

  /** Takes what the request wants of a band. Returns where to go on when the page is full before the band ends. */
  *merge(band: LoadedBand, { filters, from, to, bytesMax, recordsMax }: PageRequest): Steps<Position | undefined> {
    const end = to - this.#base
    const waiting = new Heap<CellCursor>((a, b) => a.delta < b.delta)
    for (const cell of band.cells) waiting.push(new CellCursor(cell, from - this.#base))
    let [looked, stepEndBytes] = [0, this.#bytes + STEP_BYTES]
    for (let cursor = waiting.pop(); cursor !== undefined && cursor.delta < end; cursor = waiting.pop()) {
      const bound = Math.min(end, waiting.peek()?.delta ?? end)
      do {
        if (filters.matches(cursor.topic)) {
          if (this.#positionCount > 0 && (this.#bytes >= bytesMax || this.#positionCount >= recordsMax)) return this.#base + cursor.delta
          this.#take(cursor, band)
        }
        cursor.moveTo(cursor.index + 1)
        if (++looked % STEP_ITEMS !== 0 && this.#bytes < stepEndBytes) continue
        stepEndBytes = this.#bytes + STEP_BYTES
        yield
      } while (cursor.delta < bound)
      if (cursor.delta < end) waiting.push(cursor)
    }
    return undefined
  }

  /** Takes the records of a band that have one of the positions, which ascend. */
  *pick(band: LoadedBand, positions: readonly Position[]): Steps<void> {
    let takenTo = Number.NEGATIVE_INFINITY
    for (const position of positions) {
      const delta = position - this.#base
      if (delta < takenTo) continue
      const cursor = band.cells.map((cell) => new CellCursor(cell, delta)).find((each) => each.delta <= delta)
      if (cursor !== undefined) {
        this.#take(cursor, band)
        takenTo = cursor.delta + cursor.count
      }
      yield
    }
  }

  finish(): readonly RecordBatch[] {
    this.#seal()
    return this.#batches
  }

  #take(cursor: CellCursor, band: LoadedBand): void {
    const builder = this.#builder
    const { cell, start, topic } = cursor
    const timeMs = band.timeMs + (cell.timesMs[cursor.index] as number)
    if (timeMs !== this.#timeMs || builder.size >= BATCH_BYTES_MAX || builder.recordCount >= BATCH_RECORDS_MAX) this.#seal()
    if (builder.recordCount === 0) {
      this.#firstDelta = cursor.delta
      this.#timeMs = timeMs
    }
    const length = cell.bytes.readUInt32BE(start)
    builder.copySpan(cell.bytes, start, start + length, builder.topic(topic), -this.#firstDelta)
    this.#bytes += length
    this.#positionCount += cursor.count
  }

  #seal(): void {
    if (this.#builder.recordCount === 0) return
    const batch = this.#builder.build()
    batch.stamp(this.#base + this.#firstDelta, this.#timeMs, 0)
    this.#batches.push(batch)
  }
}
