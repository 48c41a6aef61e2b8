// SPDX-License-Identifier: Apache-2.0
// Timers as promises. They use the injected clock, so they run in virtual time under the simulator.
import type { Clock } from '../port/clock.ts'

type Timers = Pick<Clock, 'after'>

/** Resolves after at least `delayMs`. A delay of 0 yields to the event loop. */
export function sleep(clock: Timers, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.after(delayMs, resolve))
}

/** Sleeps that can be cut short, for loops that must react promptly to a shutdown or a configuration change. */
export class Sleeper {
  readonly #clock: Timers
  readonly #pending = new Set<() => void>()

  constructor(clock: Timers) {
    this.#clock = clock
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel()
        this.#pending.delete(wake)
        resolve()
      }
      const timer = this.#clock.after(delayMs, wake)
      this.#pending.add(wake)
    })
  }

  /** Ends the pending sleeps and cancels their timers. Later sleeps are unaffected. */
  wake(): void {
    for (const wake of this.#pending) wake()
  }
}
