// SPDX-License-Identifier: Apache-2.0
// The clocks of one machine: how fast they run, and how far the wall clock is off. Every incarnation has its own port to them.
import type { Timer } from '#base/port/clock'
import { SimClock } from '../port/clock.ts'
import type { Incarnation } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'

export class NodeTime {
  /** The clock rate relative to virtual time. */
  readonly rate: number
  readonly turnMsMax: number
  readonly roundMs: number
  realtimeOffsetMs: number

  constructor(rate: number, realtimeOffsetMs: number, turnMsMax: number, roundMs = 0) {
    this.roundMs = roundMs
    this.rate = rate
    this.realtimeOffsetMs = realtimeOffsetMs
    this.turnMsMax = turnMsMax
  }

  /** Steps the wall clock forward or back, without affecting the monotonic clock. */
  step(byMs: number): void {
    this.realtimeOffsetMs += byMs
  }

  clock(world: World, incarnation: Incarnation, random: SimRandom): SimClock {
    return new DriftingClock(world, incarnation, random, this)
  }
}

class DriftingClock extends SimClock {
  readonly #rate: number

  constructor(world: World, incarnation: Incarnation, random: SimRandom, time: NodeTime) {
    super(world, incarnation, random, time)
    this.#rate = time.rate
  }

  override monotonic(): number {
    return super.monotonic() * this.#rate
  }

  override after(delayMs: number, fire: () => void): Timer {
    return super.after(delayMs / this.#rate, fire)
  }
}
