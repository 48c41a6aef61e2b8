// SPDX-License-Identifier: Apache-2.0
// Admission control for long-lived heap objects: subscriptions, sessions and connections. They are refused before the heap fills up
// and V8 aborts the process.
import type { Clock } from '#base/port/clock'
import { type Memory, YOUNG_BYTES } from '#base/port/memory'

/** The usable fraction of the old generation. V8 may abort from about 80%. */
const SHARE_MAX = 0.7
/** The most that is admitted between two heap measurements. */
const CREDIT_BYTES_MAX = 4 * 1024 * 1024
/** The fraction of time that forced garbage collection may take. */
const GC_TIME_SHARE_MAX = 0.05
const GC_INTERVAL_MS_MIN = 2_000

export class HeapBudget {
  readonly #clock: Clock
  readonly #memory: Memory
  #creditBytes = 0
  #collectAgainMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, memory: Memory) {
    this.#clock = clock
    this.#memory = memory
  }

  /** Uncollected garbage counts as used. */
  get full(): boolean {
    return this.#freeBytes <= 0
  }

  /** Returns whether an allocation of about this size fits. */
  take(bytes: number): boolean {
    this.#creditBytes -= bytes
    if (this.#creditBytes >= 0) return true
    if (this.full) this.collect()
    this.#creditBytes = Math.min(this.#freeBytes / 4, CREDIT_BYTES_MAX)
    return this.#creditBytes >= 0
  }

  /** Forces a garbage collection unless one ran recently. Returns whether it did. */
  collect(): boolean {
    const startMs = this.#clock.monotonic()
    if (startMs < this.#collectAgainMs) return false
    this.#memory.collect()
    const endMs = this.#clock.monotonic()
    this.#collectAgainMs = endMs + Math.max(GC_INTERVAL_MS_MIN, (endMs - startMs) / GC_TIME_SHARE_MAX)
    return true
  }

  get #freeBytes(): number {
    return (this.#memory.heapBytesMax - YOUNG_BYTES) * SHARE_MAX - this.#memory.heapBytes()
  }
}
