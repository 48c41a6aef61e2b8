// SPDX-License-Identifier: Apache-2.0
// Merges the cells of a band into log order, and batches the matching records by append time.
import type { Position } from '#contract/client/engine-client'
import { positionsAt, type RecordBatch } from '#contract/record/record-batch'
import { BatchAssembly, type NamedCell } from './batch-assembly.ts'
import { type Cell, lastUpTo, RECORD_AT } from './format/piece-codec.ts'
import type { PageRequest } from './pack-reads.ts'
import { STEP_BYTES, STEP_ITEMS, type Steps } from './steps.ts'

export interface LoadedBand {
  readonly timeMs: number
  readonly cells: readonly NamedCell[]
}

/** Records scanned per step. Building a batch counts as BATCH_RECORDS. */
const STEP_RECORDS = 4 * STEP_ITEMS
const BATCH_RECORDS = 8

export class PageBuilder {
  readonly #base: Position
  readonly #assembly: BatchAssembly
  readonly #batches: RecordBatch[] = []
  #bytes = 0
  #positionCount = 0
  /** Remaining budget of the current step. */
  #recordsLeft = STEP_RECORDS
  #stepEndBytes = STEP_BYTES

  /** `base` is the origin of the pack's position deltas. */
  constructor(base: Position) {
    this.#base = base
    this.#assembly = new BatchAssembly(base)
  }

  /** Adds a band's matching records. Returns the position to resume from if the page fills first. */
  *merge(band: LoadedBand, request: PageRequest): Steps<Position | undefined> {
    const merge = new CellMerge(band.cells, request.from - this.#base)
    for (;;) {
      const outcome = this.#takeRecords(band, merge, request)
      if (outcome === 'band-ended') return undefined
      if (outcome === 'page-full') return this.#base + merge.delta
      if (outcome === 'batch-full') yield* this.#closeBatch()
      else {
        this.#recordsLeft = STEP_RECORDS
        this.#stepEndBytes = this.#bytes + STEP_BYTES
        yield
      }
    }
  }

  /** Adds a band's records at the given ascending positions. */
  *pick(band: LoadedBand, positions: readonly Position[]): Steps<void> {
    let takenTo = Number.NEGATIVE_INFINITY
    for (const position of positions) {
      if (position < takenTo) continue
      const { source, index, delta } = new CellMerge(band.cells, position - this.#base)
      if (this.#base + delta <= position) {
        const start = source.cell.starts[index] as number
        const timeMs = band.timeMs + (source.cell.timesMs[index] as number)
        if (!this.#assembly.accepts(timeMs)) yield* this.#closeBatch()
        this.#assembly.add(source, start, timeMs)
        takenTo = this.#base + delta + positionsAt(source.cell.view, start)
      }
      yield
    }
  }

  *finish(): Steps<readonly RecordBatch[]> {
    if (!this.#assembly.isEmpty) yield* this.#closeBatch()
    return this.#batches
  }

  /** The loop over the records, which is faster outside of a generator. */
  #takeRecords(band: LoadedBand, merge: CellMerge, request: PageRequest): 'band-ended' | 'page-full' | 'batch-full' | 'step-ended' {
    const { filters, bytesMax, recordsMax } = request
    for (const end = request.to - this.#base; merge.delta < end; merge.advance()) {
      if (--this.#recordsLeft < 0 || this.#bytes > this.#stepEndBytes) return 'step-ended'
      const { source, index } = merge
      const { cell, names } = source
      const start = cell.starts[index] as number
      if (!filters.matches(names.topic(cell.view.getUint16(start + RECORD_AT.topic)))) continue
      if (this.#positionCount > 0 && (this.#bytes >= bytesMax || this.#positionCount >= recordsMax)) return 'page-full'
      const timeMs = band.timeMs + (cell.timesMs[index] as number)
      if (!this.#assembly.accepts(timeMs)) return 'batch-full'
      this.#bytes += this.#assembly.add(source, start, timeMs)
      this.#positionCount += positionsAt(cell.view, start)
    }
    return 'band-ended'
  }

  *#closeBatch(): Steps<void> {
    this.#batches.push(yield* this.#assembly.build())
    this.#recordsLeft -= BATCH_RECORDS
  }
}

/** A k-way merge of cells by position. The heap holds plain numbers, because it is updated for every record. */
class CellMerge {
  readonly #cells: readonly NamedCell[]
  /** Index of each cell's current record. */
  readonly #indexes: number[]
  /** One key per cell: position delta * cell count + cell index, or Infinity when the cell is exhausted. */
  readonly #heap: Float64Array
  #cell = 0
  /** Position delta of the record; Infinity after the last. */
  delta = Number.POSITIVE_INFINITY

  /** Begins at the first record that ends after the position delta `from`. */
  constructor(cells: readonly NamedCell[], from: number) {
    this.#cells = cells
    this.#indexes = cells.map(({ cell }) => firstEndingAfter(cell, from))
    this.#heap = new Float64Array(cells.length)
    for (let cell = 0; cell < cells.length; cell++) this.#heap[cell] = this.#keyOf(cell)
    this.#heap.sort()
    this.#readTop()
  }

  get source(): NamedCell {
    return this.#cells[this.#cell] as NamedCell
  }

  /** Index of the current record in its cell. */
  get index(): number {
    return this.#indexes[this.#cell] as number
  }

  advance(): void {
    const heap = this.#heap
    this.#indexes[this.#cell] = this.index + 1
    const key = this.#keyOf(this.#cell)
    let at = 0
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && (heap[child + 1] as number) < (heap[child] as number)) child++
      if ((heap[child] as number) >= key) break
      heap[at] = heap[child] as number
      at = child
    }
    heap[at] = key
    this.#readTop()
  }

  #keyOf(cell: number): number {
    const { deltas } = (this.#cells[cell] as NamedCell).cell
    const index = this.#indexes[cell] as number
    return index < deltas.length ? (deltas[index] as number) * this.#cells.length + cell : Number.POSITIVE_INFINITY
  }

  #readTop(): void {
    const key = this.#heap[0] ?? Number.POSITIVE_INFINITY
    this.delta = Math.floor(key / this.#cells.length)
    if (key !== Number.POSITIVE_INFINITY) this.#cell = (key - this.delta * this.#cells.length) | 0
  }
}

function firstEndingAfter({ deltas, starts, view }: Cell, delta: number): number {
  const index = lastUpTo(deltas, delta)
  return index >= 0 && (deltas[index] as number) + positionsAt(view, starts[index] as number) > delta ? index : index + 1
}
