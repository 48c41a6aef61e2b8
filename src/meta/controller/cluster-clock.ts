// SPDX-License-Identifier: Apache-2.0
// The clock of a node of a cluster. Its time of day is that of the machine, unless the other nodes say that this is wrong: one clock that is a day ahead must not end the sessions of all, nor
// stamp messages so that they are never deleted. A step counts only once others confirm it.
import type { Clock, Timer } from '#base/port/clock'

/** What clocks may differ by: nothing that is stored is judged by less. */
export const DIFFERENCE_MS_MAX = 10_000

interface Agreement {
  readonly timeMs: number
  /** When that was, by the monotonic clock. */
  readonly atMs: number
}

export class ClusterClock implements Clock {
  readonly lone: Clock['lone']
  readonly #machine: Clock
  #agreement: Agreement | undefined

  constructor(machine: Clock) {
    this.#machine = machine
    this.lone = machine.lone
  }

  /** The time of day of the machine, right or wrong. */
  get machineTime(): number {
    return this.#machine.realtime()
  }

  /** By how much the machine is ahead of the others; 0 while that does not matter. */
  get errorMs(): number {
    if (this.#agreement === undefined) return 0
    const aheadMs = this.#machine.realtime() - this.#agreedTime(this.#agreement)
    return Math.abs(aheadMs) > DIFFERENCE_MS_MAX ? aheadMs : 0
  }

  /** The nodes have agreed that it is this time now. */
  agree(timeMs: number): void {
    this.#agreement = { timeMs, atMs: this.#machine.monotonic() }
  }

  monotonic(): number {
    return this.#machine.monotonic()
  }

  realtime(): number {
    const machineMs = this.#machine.realtime()
    if (this.#agreement === undefined) return machineMs
    const agreedMs = this.#agreedTime(this.#agreement)
    return Math.abs(machineMs - agreedMs) > DIFFERENCE_MS_MAX ? Math.floor(agreedMs) : machineMs
  }

  after(delayMs: number, fire: () => void): Timer {
    return this.#machine.after(delayMs, fire)
  }

  endOfJob(fire: () => void): void {
    this.#machine.endOfJob(fire)
  }

  endOfTurn(fire: () => void): void {
    this.#machine.endOfTurn(fire)
  }

  #agreedTime({ timeMs, atMs }: Agreement): number {
    return timeMs + this.#machine.monotonic() - atMs
  }
}
