// SPDX-License-Identifier: Apache-2.0
// The last attempt of a message that a push consumer is processing. Push consumers keep polling while they work, so the broker pauses
// their polls meanwhile. Otherwise a bad message in the next response could use up the attempt (D-1641).
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'

/** Keeps a message that hangs its listener from stopping the consumer. */
const PAUSE_MS_MAX = 10_000

export class LastAttempt {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #watchers = new Set<() => void>()
  #held: { readonly log: LogId; readonly position: Position; readonly untilMs: number } | undefined

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  get isHeld(): boolean {
    return this.#held !== undefined && this.#clock.monotonic() < this.#held.untilMs
  }

  hold(log: LogId, position: Position, leaseMs: number): void {
    this.#held = { log, position, untilMs: this.#clock.monotonic() + Math.min(leaseMs, PAUSE_MS_MAX) }
  }

  /** Call when the consumer is done with any message. */
  release(log: LogId, position: Position): void {
    if (this.#held?.log !== log || this.#held.position !== position) return
    this.#held = undefined
    for (const wake of this.#watchers) wake()
  }

  /** Calls `wake` at each release, until the returned function is called. */
  watch(wake: () => void): () => void {
    this.#watchers.add(wake)
    return () => void this.#watchers.delete(wake)
  }
}
