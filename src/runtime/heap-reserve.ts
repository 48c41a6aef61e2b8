// SPDX-License-Identifier: Apache-2.0
// Lets glibc reuse the memory of large buffers while they pass through the node in bulk (D-115).
//
// With MALLOC_MMAP_THRESHOLD_, each buffer of 128 KiB or more is a new mapping, and faulting in its pages costs more than reading or
// sending it. Higher thresholds would keep that memory resident on every node, for good. But malloc maps memory only when its heap has no
// free block that is large enough, and it trims the heap only from the top. So the reserve grows the heap with small blocks, and frees
// all but the last, which keeps the gap open until it is freed too.

/** Below the threshold, so that the blocks come from the heap. */
const BLOCK_BYTES = 120 * 1024

export class HeapReserve {
  readonly #bytes: number
  #lastBlock: Buffer | undefined

  /** `bytes` should cover the buffers that are in use and those that await a scavenge. Only the pages that they touch become resident. */
  constructor(bytes: number) {
    this.#bytes = process.env['MALLOC_MMAP_THRESHOLD_'] === undefined ? 0 : bytes
  }

  /** Takes effect with the next scavenge. */
  open(): void {
    this.#lastBlock ??= Array.from({ length: this.#bytes / BLOCK_BYTES }, () => Buffer.allocUnsafeSlow(BLOCK_BYTES)).at(-1)
  }

  close(): void {
    this.#lastBlock = undefined
  }
}
