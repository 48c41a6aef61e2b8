// SPDX-License-Identifier: Apache-2.0
// Coalesces writes: each connection with output is flushed once, at the end of the job that produced its packets. Flushing thousands
// of connections takes several event-loop turns, and new output goes ahead of that backlog.
import type { Clock } from '#base/port/clock'

export interface Flushable {
  flush(): void
}

/** The time budget per turn, for new and deferred connections together. */
const TURN_MS = 5
/** The number of connections flushed between clock reads. */
const CLOCK_CHECK_EVERY = 64

export class FlushQueue {
  readonly #clock: Clock
  #waiting: Flushable[] = []
  /** Left over by earlier turns. */
  #deferred: readonly Flushable[] = []
  #scheduled = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** A connection must not be added again before it is flushed. */
  add(connection: Flushable): void {
    this.#waiting.push(connection)
    this.#schedule()
  }

  /** Flushes this turn's connections early, within the time budget. */
  flush(): void {
    this.#writeWaiting(this.#clock.monotonic() + TURN_MS)
  }

  #writeWaiting(untilMs: number): void {
    const waiting = this.#waiting
    if (waiting.length === 0) return
    this.#waiting = []
    const written = this.#write(waiting, untilMs)
    if (written === waiting.length) return
    this.#deferred = [...this.#deferred, ...waiting.slice(written)]
    this.#schedule()
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    if (this.#deferred.length > 0) this.#clock.endOfTurn(this.#writeAll)
    else if (this.#clock.fastPath?.tryDefer(this.#writeAll) !== true) this.#clock.endOfJob(this.#writeAll)
  }

  readonly #writeAll = (): void => {
    this.#scheduled = false
    const deferred = this.#deferred
    this.#deferred = []
    const untilMs = this.#clock.monotonic() + TURN_MS
    this.#writeWaiting(untilMs)
    if (deferred.length === 0) return
    const written = this.#write(deferred, untilMs)
    if (written === deferred.length) return
    this.#deferred = [...deferred.slice(written), ...this.#deferred]
    this.#schedule()
  }

  /** Returns how many connections were flushed before the deadline. Always makes progress. */
  #write(connections: readonly Flushable[], untilMs: number): number {
    const { length } = connections
    for (let at = 0; at < length; at++) {
      if (at > 0 && at % CLOCK_CHECK_EVERY === 0 && this.#clock.monotonic() >= untilMs) return at
      ;(connections[at] as Flushable).flush()
    }
    return length
  }
}
