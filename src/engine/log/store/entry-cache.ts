// SPDX-License-Identifier: Apache-2.0
// Bounds the batches that readers of segment logs keep, over all logs of a node: what was read first goes first.
import { must } from '#base/assert'
import type { RecordBatch } from '#contract/record/record-batch'

/** What a batch that is kept takes besides its bytes, about. */
const OVERHEAD_BYTES = 256
/** Of a batch smaller than this a copy is kept: itself it would hold all that was read with it, or a slab of Node's pool, and nobody would count that. */
const COPIED_BYTES_MAX = 4096

/**
 * Emptied when the batch is given up. A Map that changes all the time holds what was deleted from it until the next full collection, so with the batches
 * themselves in it, all that is read would grow old (D-837).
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
  /** In the order of reading. */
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
      this.#bytes -= sizeOf(must(oldest.batch, 'a place that is listed has its batch'))
      oldest.batch = undefined
    }
  }
}

const sizeOf = ({ bytes }: RecordBatch): number => bytes.length + OVERHEAD_BYTES
