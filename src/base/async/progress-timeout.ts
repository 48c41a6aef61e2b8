// SPDX-License-Identifier: Apache-2.0
// The timeout of a transfer, which may take any time as long as it makes progress.
import type { Clock, Timer } from '../port/clock.ts'

export class ProgressTimeout {
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>
  readonly #idleMs: number
  readonly #onStalled: () => void
  #dueMs: number
  #timer: Timer

  /** Calls `onStalled` once, after `idleMs` without progress. */
  constructor(clock: Pick<Clock, 'after' | 'monotonic'>, idleMs: number, onStalled: () => void) {
    this.#clock = clock
    this.#idleMs = idleMs
    this.#onStalled = onStalled
    this.#dueMs = clock.monotonic() + idleMs
    this.#timer = this.#arm(idleMs)
  }

  /** Cheap enough to call for every chunk. */
  progressed(): void {
    this.#dueMs = this.#clock.monotonic() + this.#idleMs
  }

  cancel(): void {
    this.#timer.cancel()
  }

  #arm(delayMs: number): Timer {
    const dueMs = this.#dueMs
    return this.#clock.after(delayMs, () => {
      const leftMs = this.#dueMs - this.#clock.monotonic()
      if (this.#dueMs === dueMs || leftMs <= 0) this.#onStalled()
      else this.#timer = this.#arm(Math.ceil(leftMs))
    })
  }
}
