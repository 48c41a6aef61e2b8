// SPDX-License-Identifier: Apache-2.0
// The Clock port of one incarnation, on virtual time.
import { must } from '#base/assert'
import { IdleFastPath } from '#base/async/idle-fast-path'
import type { Clock, Timer } from '#base/port/clock'
import type { Incarnation } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'

/** Where virtual wall time begins: 2026-01-01T00:00:00Z. */
export const EPOCH_MS = 1_767_225_600_000

export interface ClockOptions {
  /** How far this node's wall clock is off. */
  readonly realtimeOffsetMs: number
  /** The longest event-loop turn. Input that arrives within a turn is batched. */
  readonly turnMsMax: number
  /** The commit round of a cluster node. Simulated traffic is too light to start one. */
  readonly roundMs?: number | undefined
}

export class SimClock implements Clock {
  /** The event loop counts as having slept whenever time has passed outside a turn. */
  readonly fastPath = new IdleFastPath(() => this.#sleptMs())
  readonly coalescer: Clock['coalescer']
  readonly #world: World
  readonly #incarnation: Incarnation
  readonly #random: SimRandom
  readonly #options: ClockOptions
  readonly #turnEnd: (() => void)[] = []
  #ending = false
  #wokeMs = 0

  constructor(world: World, incarnation: Incarnation, random: SimRandom, options: ClockOptions) {
    this.#world = world
    this.#incarnation = incarnation
    this.#random = random
    this.#options = options
    const { roundMs = 0 } = options
    if (roundMs > 0) this.coalescer = { roundMs, isActive: false, peerUrgency: 0, noteInput: () => {} }
  }

  monotonic(): number {
    return this.#world.nowMs
  }

  realtime(): number {
    return EPOCH_MS + Math.floor(this.#world.nowMs + this.#options.realtimeOffsetMs)
  }

  after(delayMs: number, fire: () => void): Timer {
    const event = this.#world.schedule('timer', this.#incarnation, Math.max(0, delayMs), fire)
    return {
      cancel: () => {
        event.run = undefined
      },
    }
  }

  /** Each callback runs as a separate event, like a job in a real event loop. Those of one turn run consecutively. */
  endOfJob(fire: () => void): void {
    this.endOfTurn(fire)
  }

  endOfTurn(fire: () => void): void {
    this.#turnEnd.push(fire)
    if (this.#turnEnd.length === 1 && !this.#ending) this.#scheduleEnd()
  }

  #sleptMs(): number {
    if (this.#turnEnd.length === 0) this.#wokeMs = this.#world.nowMs
    return this.#wokeMs
  }

  #scheduleEnd(): void {
    const delayMs = this.#random.chance(0.5) ? 0 : this.#random.fraction() * this.#options.turnMsMax
    this.#world.schedule('turn', this.#incarnation, delayMs, () => this.#endTurn(this.#turnEnd.length), 1)
  }

  /** Runs the callbacks that were registered when the turn ended. What they register belongs to the next turn. */
  #endTurn(left: number): void {
    const fire = must(this.#turnEnd.shift(), 'a turn ends only when a callback waits for it')
    this.#ending = left > 1
    if (left > 1) this.#world.schedule('turn', this.#incarnation, 0, () => this.#endTurn(left - 1), 1)
    else if (this.#turnEnd.length > 0) this.#scheduleEnd()
    fire()
  }
}
