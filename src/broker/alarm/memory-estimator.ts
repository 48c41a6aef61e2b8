// SPDX-License-Identifier: Apache-2.0
// Estimates the memory that the process really uses. RSS overstates it, because allocators keep most freed memory for reuse.
import type { Memory } from '#base/port/memory'

/** RSS must exceed its peak by this factor to count as growth. */
const GROWTH = 1.02
const DECAY_FACTOR = 0.9

export class MemoryEstimator {
  readonly #memory: Memory
  #peakBytes = 0
  /**
   * Memory outside objects and buffers: libraries, stacks and fragmentation. Measured when RSS grows, because nothing resident is free
   * then.
   */
  #overheadBytes = 0
  #overheadBytesMin = Number.POSITIVE_INFINITY

  constructor(memory: Memory) {
    this.#memory = memory
  }

  /** Call regularly: the estimate is calibrated whenever RSS grows. */
  bytes(): number {
    const residentBytes = this.#memory.residentBytes()
    const usedBytes = this.#memory.usedBytes()
    const overheadBytes = Math.max(0, residentBytes - usedBytes)
    this.#overheadBytesMin = Math.min(this.#overheadBytesMin, overheadBytes)
    if (residentBytes > this.#peakBytes * GROWTH) {
      this.#peakBytes = residentBytes
      this.#overheadBytes = overheadBytes
    } else this.#overheadBytes = Math.min(this.#overheadBytes, overheadBytes)
    return Math.min(residentBytes, usedBytes + this.#overheadBytes)
  }

  /**
   * Lowers the overhead estimate, which is too high if it was measured just after a garbage collection. The next RSS growth
   * recalibrates it.
   */
  decay(): void {
    this.#overheadBytes = Math.max(this.#overheadBytes * DECAY_FACTOR, Math.min(this.#overheadBytes, this.#overheadBytesMin))
  }
}
