// SPDX-License-Identifier: Apache-2.0
// A pool of request buffers shared by all connections. Produce copies its batches at once, so allocating per request would double the
// garbage (D-837).

/** Smaller buffers are cheap to make, and many of them are cut from one slab. */
const POOLED_BYTES_MIN = 8 * 1024
/** Limits on idle buffers. */
const SPARE = { countMax: 16, bytesMax: 8 * 1024 * 1024 } as const

export class FramePool {
  /** Most recently used last, as that buffer is still in the CPU cache. */
  readonly #spare: ArrayBufferLike[] = []
  #spareBytes = 0

  /** Returns an uninitialized buffer, backed by at most twice `length`. */
  take(length: number): Buffer {
    if (!isPooled(length)) return Buffer.allocUnsafe(length)
    for (let at = this.#spare.length - 1; at >= 0; at--) {
      const memory = this.#spare[at] as ArrayBufferLike
      if (memory.byteLength < length || memory.byteLength > 2 * length) continue
      this.#remove(at)
      return Buffer.from(memory, 0, length)
    }
    // Headroom lets the buffer fit the producer's next, similar request.
    return Buffer.allocUnsafeSlow(length + (length >>> 3)).subarray(0, length)
  }

  /** Recycles a buffer from `take`, with or without its size prefix. The buffer must not be used afterwards. */
  recycle(bytes: Buffer): void {
    if (!isPooled(bytes.length)) return
    this.#spare.push(bytes.buffer)
    this.#spareBytes += bytes.buffer.byteLength
    while (this.#spare.length > SPARE.countMax || this.#spareBytes > SPARE.bytesMax) this.#remove(0)
  }

  /** Returns an idempotent function that recycles `bytes` and drops its reference. */
  lend(bytes: Buffer): () => void {
    let lent: Buffer | undefined = bytes
    return () => {
      if (lent !== undefined) this.recycle(lent)
      lent = undefined
    }
  }

  #remove(at: number): void {
    this.#spareBytes -= (this.#spare.splice(at, 1)[0] as ArrayBufferLike).byteLength
  }
}

const isPooled = (length: number): boolean => length >= POOLED_BYTES_MIN && length <= SPARE.bytesMax / 4
