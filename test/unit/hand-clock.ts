// SPDX-License-Identifier: Apache-2.0
// A manually advanced clock. Wall time and monotonic time are the same.
import type { Clock } from '#base/port/clock'

export class HandClock implements Clock {
  nowMs: number
  #turnEnd: (() => void)[] = []
  #timers: { readonly atMs: number; readonly fire: () => void }[] = []

  constructor(nowMs = 0) {
    this.nowMs = nowMs
  }

  monotonic(): number {
    return this.nowMs
  }

  realtime(): number {
    return this.nowMs
  }

  after(delayMs: number, fire: () => void): { cancel(): void } {
    const timer = { atMs: this.nowMs + delayMs, fire }
    this.#timers.push(timer)
    return {
      cancel: () => {
        this.#timers = this.#timers.filter((other) => other !== timer)
      },
    }
  }

  endOfJob(fire: () => void): void {
    this.endOfTurn(fire)
  }

  endOfTurn(fire: () => void): void {
    this.#turnEnd.push(fire)
  }

  /** Ends the event-loop turn, and returns false if no callback was waiting. Callbacks registered meanwhile run in the next turn. */
  endTurn(): boolean {
    const waiting = this.#turnEnd
    this.#turnEnd = []
    for (const fire of waiting) fire()
    return waiting.length > 0
  }

  get timerCount(): number {
    return this.#timers.length
  }

  /** Advances time, and fires due timers in order. */
  pass(ms: number): void {
    const endMs = this.nowMs + ms
    for (;;) {
      const due = this.#timers.filter(({ atMs }) => atMs <= endMs).sort((a, b) => a.atMs - b.atMs)[0]
      if (due === undefined) break
      this.#timers = this.#timers.filter((other) => other !== due)
      this.nowMs = Math.max(this.nowMs, due.atMs)
      due.fire()
    }
    this.nowMs = endMs
  }
}
