// SPDX-License-Identifier: Apache-2.0
// A FIFO cache of batches read from segment logs, with one size limit for all logs of a node.
import { must } from '#base/assert'
import type { RecordBatch } from '#contract/record/record-batch'

/** The estimated memory overhead of a cached batch. */
const OVERHEAD_BYTES = 256
/** Smaller batches are copied. A slice would pin its whole read buffer, or a slab of Node's pool, without being charged for it. */
const COPIED_BYTES_MAX = 4096

/**
 * Cleared on eviction. A Map with constant turnover keeps deleted values alive until the next full GC, so storing batches directly
 * would promote all of them to the old generation (D-837).
 */
interface Place {
  batch: RecordBatch | undefined
  readonly shelf: EntryShelf
  readonly index: number
}

/** The batches of one log, by the index of their entry. */
export type EntryShelf = Map<number, Place>

export class EntryCache {
  readonly #bytesMax: number
  /** Oldest first. */
  readonly #places = new Set<Place>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  keep(shelf: EntryShelf, index: number, batch: RecordBatch): void {
    if (shelf.has(index)) return
    const kept = batch.bytes.length < COPIED_BYTES_MAX ? batch.copy() : batch
    const place = { batch: kept, shelf, index }
    shelf.set(index, place)
    this.#places.add(place)
    this.#bytes += sizeOf(kept)
    for (const oldest of this.#places) {
      if (this.#bytes <= this.#bytesMax) return
      this.#places.delete(oldest)
      oldest.shelf.delete(oldest.index)
      this.#bytes -= sizeOf(must(oldest.batch, 'a live cache slot has a batch'))
      oldest.batch = undefined
    }
  }
}

const sizeOf = ({ bytes }: RecordBatch): number => bytes.length + OVERHEAD_BYTES
