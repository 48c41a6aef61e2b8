// SPDX-License-Identifier: Apache-2.0
// A pool of output buffers. A new buffer per write becomes garbage at once, and V8 runs a full collection for every few megabytes of
// it.

/** Node cuts smaller buffers from shared slabs. Each pins its slab, so their number is bounded instead of their size. */
const SLAB_CUT = { sizeBelow: 4096, keptPerSize: 128 } as const
const SPARE_SIZE_MAX = 128 * 1024
/** Total size of the other pooled buffers. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024

export class BufferPool {
  /** Indexed by the base-2 logarithm of the size. */
  readonly #free: Buffer[][] = Array.from({ length: powerFor(SPARE_SIZE_MAX) + 1 }, () => [])
  #freeBytes = 0

  /** At least `size` bytes and less than twice as many, with any content. */
  take(size: number): Buffer {
    if (size === 0 || size > SPARE_SIZE_MAX) return Buffer.allocUnsafe(size)
    const power = powerFor(size)
    const spare = this.#free[power]?.pop()
    if (1 << power < SLAB_CUT.sizeBelow) return spare ?? Buffer.allocUnsafe(1 << power)
    if (spare === undefined) return Buffer.allocUnsafeSlow(1 << power)
    this.#freeBytes -= spare.length
    return spare
  }

  /** Returns a buffer from `take` that is no longer in use. */
  release(buffer: Buffer): void {
    const size = buffer.length
    if (size === 0 || size > SPARE_SIZE_MAX) return
    const free = this.#free[powerFor(size)] as Buffer[]
    if (size < SLAB_CUT.sizeBelow) {
      if (free.length < SLAB_CUT.keptPerSize) free.push(buffer)
    } else if (this.#freeBytes + size <= KEPT_BYTES_MAX) {
      free.push(buffer)
      this.#freeBytes += size
    }
  }
}

function powerFor(size: number): number {
  return 32 - Math.clz32(size - 1)
}
