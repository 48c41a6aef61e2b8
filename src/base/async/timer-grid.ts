// SPDX-License-Identifier: Apache-2.0
// Rounds deadlines up to a grid, and keeps one timer of the clock for all that end at the same point.
import type { Clock, Timer } from '../port/clock.ts'

interface Point {
  readonly timer: Timer
  readonly entries: Set<Timer & { readonly fire: () => void }>
}

export class TimerGrid {
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>
  readonly #stepMs: number
  readonly #points = new Map<number, Point>()

  constructor(clock: Pick<Clock, 'after' | 'monotonic'>, stepMs: number) {
    this.#clock = clock
    this.#stepMs = stepMs
  }

  /** `delayMs` must be finite. */
  after(delayMs: number, fire: () => void): Timer {
    const nowMs = this.#clock.monotonic()
    const index = Math.floor((nowMs + delayMs) / this.#stepMs) + 1
    const { timer, entries } = this.#points.get(index) ?? this.#open(index, nowMs)
    const entry = {
      fire,
      cancel: (): void => {
        if (!entries.delete(entry) || entries.size > 0) return
        timer.cancel()
        this.#points.delete(index)
      },
    }
    entries.add(entry)
    return entry
  }

  #open(index: number, nowMs: number): Point {
    const entries: Point['entries'] = new Set()
    const timer = this.#clock.after(Math.ceil(index * this.#stepMs - nowMs), () => {
      this.#points.delete(index)
      for (const { fire } of entries) fire()
      entries.clear()
    })
    const point = { timer, entries }
    this.#points.set(index, point)
    return point
  }
}
