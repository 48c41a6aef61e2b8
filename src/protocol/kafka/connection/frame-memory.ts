// SPDX-License-Identifier: Apache-2.0
// Buffers in which large requests are put together, used again and again by all connections. Produce copies its batches at once, and a buffer of its own for
// each request would be as much garbage again as the batches are (D-837).

/** Smaller buffers are cheap to make, and many of them are cut from one slab. */
const KEPT_BYTES_MIN = 8 * 1024
/** Of the buffers that wait for their next use. */
const SPARE = { countMax: 16, bytesMax: 8 * 1024 * 1024 } as const

export class FrameMemory {
  /** The one that was used last is at the end: it is still in the processor's cache. */
  readonly #spare: ArrayBufferLike[] = []
  #spareBytes = 0

  /** Its content is undefined. It holds at most twice its length. */
  take(length: number): Buffer {
    if (!isKept(length)) return Buffer.allocUnsafe(length)
    for (let at = this.#spare.length - 1; at >= 0; at--) {
      const memory = this.#spare[at] as ArrayBufferLike
      if (memory.byteLength < length || memory.byteLength > 2 * length) continue
      this.#remove(at)
      return Buffer.from(memory, 0, length)
    }
    // The requests of a producer are about as large as each other, not exactly.
    return Buffer.allocUnsafeSlow(length + (length >>> 3)).subarray(0, length)
  }

  /** `bytes`: all of a buffer that `take` has returned, or all but its first few bytes. Nobody may look at that buffer any more. */
  giveBack(bytes: Buffer): void {
    if (!isKept(bytes.length)) return
    this.#spare.push(bytes.buffer)
    this.#spareBytes += bytes.buffer.byteLength
    while (this.#spare.length > SPARE.countMax || this.#spareBytes > SPARE.bytesMax) this.#remove(0)
  }

  /** What gives `bytes` back, when it is first called. It does not hold them after that. */
  lend(bytes: Buffer): () => void {
    let lent: Buffer | undefined = bytes
    return () => {
      if (lent !== undefined) this.giveBack(lent)
      lent = undefined
    }
  }

  #remove(at: number): void {
    this.#spareBytes -= (this.#spare.splice(at, 1)[0] as ArrayBufferLike).byteLength
  }
}

const isKept = (length: number): boolean => length >= KEPT_BYTES_MIN && length <= SPARE.bytesMax / 4
