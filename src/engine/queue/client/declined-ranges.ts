// SPDX-License-Identifier: Apache-2.0
// The records of one range queue that one consumer may not read. Only its broker knows its permissions, so its pulls name them (D-4130).
//
// Such records keep the queue ready, so a watch would wake the consumer at once. It polls instead while nothing else is left.
import type { Clock } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import type { Range } from '#contract/client/range-queue-client'

/** The consumer then tries the records again, since its permissions may have changed. */
const REMEMBER_MS = 30_000
const POLL_MS = 250

export class DeclinedRanges {
  /** The first position of each range, in the order of their first decline. */
  readonly starts = new Set<Position>()
  readonly #clock: Clock
  readonly #wake: () => void
  readonly #untilMs: number
  #isPaused = false

  constructor(clock: Clock, wake: () => void) {
    this.#clock = clock
    this.#wake = wake
    this.#untilMs = clock.monotonic() + REMEMBER_MS
  }

  get isExpired(): boolean {
    return this.#clock.monotonic() >= this.#untilMs
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  /** The queue has at most `unsettledMax` ranges, so other consumers have settled some of any more. */
  add(ranges: readonly Range[], unsettledMax: number): void {
    for (const { from } of ranges) this.starts.add(from)
    for (const start of this.starts) {
      if (this.starts.size <= 2 * unsettledMax) break
      this.starts.delete(start)
    }
  }

  /** Pauses the consumer after a pull that has brought nothing new. */
  onPulled(ranges: readonly Range[]): void {
    if (this.#isPaused || ranges.some(({ from }) => !this.starts.has(from))) return
    this.#isPaused = true
    this.#clock.after(POLL_MS, () => {
      this.#isPaused = false
      this.#wake()
    })
  }
}
