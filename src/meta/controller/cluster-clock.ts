// SPDX-License-Identifier: Apache-2.0
// A clock that uses the machine's wall time unless it is far from the cluster's agreed time. One clock that is a day ahead must not
// expire everyone's sessions or give messages timestamps that escape retention. A clock step takes effect once other nodes confirm it.
import type { Clock, Timer } from '#base/port/clock'

/** The tolerated clock skew. No stored state depends on closer agreement. */
export const SKEW_MS_MAX = 10_000

interface Agreement {
  readonly timeMs: number
  /** The monotonic time of the agreement. */
  readonly atMs: number
}

export class ClusterClock implements Clock {
  readonly fastPath: Clock['fastPath']
  readonly coalescer: Clock['coalescer']
  readonly #machine: Clock
  #agreement: Agreement | undefined

  constructor(machine: Clock) {
    this.#machine = machine
    this.fastPath = machine.fastPath
    this.coalescer = machine.coalescer
  }

  /** The machine's uncorrected wall time. */
  get machineTime(): number {
    return this.#machine.realtime()
  }

  /** How far the machine is ahead of the agreed time; 0 within the tolerated skew. */
  get errorMs(): number {
    if (this.#agreement === undefined) return 0
    const aheadMs = this.#machine.realtime() - this.#agreedTime(this.#agreement)
    return Math.abs(aheadMs) > SKEW_MS_MAX ? aheadMs : 0
  }

  get isAgreed(): boolean {
    return this.#agreement !== undefined
  }

  /** Records the cluster's current agreed time. */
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
    return Math.abs(machineMs - agreedMs) > SKEW_MS_MAX ? Math.floor(agreedMs) : machineMs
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
