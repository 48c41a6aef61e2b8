// SPDX-License-Identifier: Apache-2.0
// Starts overlapping operations together, so that they share each of their later reads, commits and round trips (D-3160). An operation
// that overlaps no other one starts at once.

import type { Clock } from '../port/clock.ts'
import { sleep } from './sleep.ts'

/** A wave is complete when nothing has joined it for this long, and the one before it has finished. */
const GAP_MS = 2
const WAIT_MS_MAX = 50

interface Wave {
  size: number
  finished: number
  readonly start?: Promise<void>
}

export class Waves {
  readonly #clock: Clock
  #latest: Wave = { size: 0, finished: 0 }
  #gathering: Wave | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async run<T>(operation: () => Promise<T>): Promise<T> {
    const wave = this.#gathering ?? this.#open()
    wave.size++
    if (wave.start !== undefined) await wave.start
    try {
      return await operation()
    } finally {
      wave.finished++
    }
  }

  #open(): Wave {
    const previous = this.#latest
    if (previous.size <= 1 && previous.finished === previous.size) {
      this.#latest = { size: 0, finished: 0 }
      return this.#latest
    }
    this.#gathering = { size: 0, finished: 0, start: this.#gather(previous) }
    this.#latest = this.#gathering
    return this.#latest
  }

  async #gather(previous: Wave): Promise<void> {
    const endMs = this.#clock.monotonic() + WAIT_MS_MAX
    for (let size = 1; this.#clock.monotonic() < endMs; size = this.#latest.size) {
      await sleep(this.#clock, GAP_MS)
      if (this.#latest.size === size && previous.finished === previous.size) break
    }
    this.#gathering = undefined
  }
}
