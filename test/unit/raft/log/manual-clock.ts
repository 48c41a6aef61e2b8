// SPDX-License-Identifier: Apache-2.0
// A manually advanced clock.
import type { Clock, Timer } from '#base/port/clock'

export class ManualClock implements Clock {
  #nowMs = 0
  #realtimeMs = 0
  readonly #timers = new Set<{ readonly dueMs: number; readonly fire: () => void }>()

  monotonic(): number {
    return this.#nowMs
  }

  realtime(): number {
    return this.#realtimeMs
  }

  after(delayMs: number, fire: () => void): Timer {
    const timer = { dueMs: this.#nowMs + delayMs, fire }
    this.#timers.add(timer)
    return { cancel: () => this.#timers.delete(timer) }
  }

  endOfJob(fire: () => void): void {
    this.endOfTurn(fire)
  }

  endOfTurn(fire: () => void): void {
    queueMicrotask(fire)
  }

  /** Sets the wall clock. */
  set(realtimeMs: number): void {
    this.#realtimeMs = realtimeMs
  }

  /** Lets time pass and fires what is due, each timer once. */
  advance(delayMs: number): void {
    this.#nowMs += delayMs
    this.#realtimeMs += delayMs
    for (const timer of [...this.#timers]) {
      if (timer.dueMs <= this.#nowMs && this.#timers.delete(timer)) timer.fire()
    }
  }
}
