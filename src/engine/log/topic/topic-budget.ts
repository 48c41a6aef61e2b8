// SPDX-License-Identifier: Apache-2.0
// Bounds the memory of all topic caches of a node. The largest cache shrinks first, so a log with many topics cannot displace the few
// topics of another.

/** The fraction of the budget that one cache gives up before the largest is chosen again. */
const STEP_FRACTION = 1 / 256

export interface Shrinkable {
  readonly bytes: number
  /** Evicts about `bytes`. False when nothing can be evicted at present. */
  shrink(bytes: number): boolean
}

export class TopicBudget {
  readonly bytesMax: number
  /** The caches with several topics. Most of a node's thousands of logs have one, which is never evicted. */
  readonly #caches = new Set<Shrinkable>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Negative while the budget is exceeded. */
  get freeBytes(): number {
    return this.bytesMax - this.#bytes
  }

  /** A negative amount releases. */
  charge(bytes: number): void {
    this.#bytes += bytes
  }

  join(cache: Shrinkable): void {
    this.#caches.add(cache)
  }

  leave(cache: Shrinkable): void {
    this.#caches.delete(cache)
  }

  /** Evicts until the budget is met. A cache that cannot shrink at present does not make a cache below its fair share do so. */
  trim(): void {
    if (this.freeBytes >= 0) return
    const candidates = new Set(this.#caches)
    const count = candidates.size
    while (this.freeBytes < 0) {
      let largest: Shrinkable | undefined
      for (const cache of candidates) if (largest === undefined || cache.bytes > largest.bytes) largest = cache
      if (largest === undefined || (candidates.size < count && largest.bytes <= this.bytesMax / count)) return
      if (!largest.shrink(Math.max(1, this.bytesMax * STEP_FRACTION))) candidates.delete(largest)
    }
  }
}
