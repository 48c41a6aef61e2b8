// SPDX-License-Identifier: Apache-2.0
// Estimates the memory that the process really uses. RSS overstates it, because allocators keep most freed memory for reuse.
import type { Memory } from '#base/port/memory'

/** RSS must exceed its peak by this factor to count as growth. */
const GROWTH = 1.02
const BELIEF = 0.9

export class HeldMemory {
  readonly #memory: Memory
  #peakBytes = 0
  /**
   * Memory outside objects and buffers: libraries, stacks and fragmentation. Measured when RSS grows, because nothing resident is free
   * then.
   */
  #otherBytes = 0
  #leastOtherBytes = Number.POSITIVE_INFINITY

  constructor(memory: Memory) {
    this.#memory = memory
  }

  /** Call regularly: the estimate is calibrated whenever RSS grows. */
  bytes(): number {
    const residentBytes = this.#memory.residentBytes()
    const usedBytes = this.#memory.usedBytes()
    const otherBytes = Math.max(0, residentBytes - usedBytes)
    this.#leastOtherBytes = Math.min(this.#leastOtherBytes, otherBytes)
    if (residentBytes > this.#peakBytes * GROWTH) {
      this.#peakBytes = residentBytes
      this.#otherBytes = otherBytes
    } else this.#otherBytes = Math.min(this.#otherBytes, otherBytes)
    return Math.min(residentBytes, usedBytes + this.#otherBytes)
  }

  /**
   * Lowers the overhead estimate, which is too high if it was measured just after a garbage collection. The next RSS growth
   * recalibrates it.
   */
  doubt(): void {
    this.#otherBytes = Math.max(this.#otherBytes * BELIEF, Math.min(this.#otherBytes, this.#leastOtherBytes))
  }
}
