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
interface CacheSlot {
  batch: RecordBatch | undefined
  readonly entries: CachedEntries
  readonly index: number
}

/** The batches of one log, by the index of their entry. */
export type CachedEntries = Map<number, CacheSlot>

export class EntryCache {
  readonly #bytesMax: number
  /** Oldest first. */
  readonly #slots = new Set<CacheSlot>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  add(entries: CachedEntries, index: number, batch: RecordBatch): void {
    if (entries.has(index)) return
    const cached = batch.bytes.length < COPIED_BYTES_MAX ? batch.copy() : batch
    const slot = { batch: cached, entries, index }
    entries.set(index, slot)
    this.#slots.add(slot)
    this.#bytes += sizeOf(cached)
    for (const oldest of this.#slots) {
      if (this.#bytes <= this.#bytesMax) return
      this.#slots.delete(oldest)
      oldest.entries.delete(oldest.index)
      this.#bytes -= sizeOf(must(oldest.batch, 'a live cache slot has a batch'))
      oldest.batch = undefined
    }
  }
}

const sizeOf = ({ bytes }: RecordBatch): number => bytes.length + OVERHEAD_BYTES
