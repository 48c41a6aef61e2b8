// SPDX-License-Identifier: Apache-2.0
// Connections with something to send: each is written once, when the job is over that has given it packets, however many these are. Where connections are thousands, writing takes
// several turns of the loop, and who has something to send meanwhile does not wait behind them.
import type { Clock } from '#base/port/clock'

export interface Flushable {
  flush(): void
}

/** Time for one turn, for those of this one and the late ones together. */
const TURN_MS = 5
/** Connections that are written before the time is looked at. */
const UNTIMED = 64

export class FlushQueue {
  readonly #clock: Clock
  #waiting: Flushable[] = []
  /** Left over by earlier turns. */
  #late: readonly Flushable[] = []
  #scheduled = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The caller adds itself once, until it is flushed. */
  add(connection: Flushable): void {
    this.#waiting.push(connection)
    this.#schedule()
  }

  /** Writes those of this turn before its end, as far as there is time. */
  flush(): void {
    this.#writeWaiting(this.#clock.monotonic() + TURN_MS)
  }

  #writeWaiting(untilMs: number): void {
    const waiting = this.#waiting
    if (waiting.length === 0) return
    this.#waiting = []
    const written = this.#write(waiting, untilMs)
    if (written === waiting.length) return
    this.#late = [...this.#late, ...waiting.slice(written)]
    this.#schedule()
  }

  #schedule(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    if (this.#late.length > 0) this.#clock.endOfTurn(this.#writeAll)
    else if (this.#clock.lone?.takes(this.#writeAll) !== true) this.#clock.endOfJob(this.#writeAll)
  }

  readonly #writeAll = (): void => {
    this.#scheduled = false
    const late = this.#late
    this.#late = []
    const untilMs = this.#clock.monotonic() + TURN_MS
    this.#writeWaiting(untilMs)
    if (late.length === 0) return
    const written = this.#write(late, untilMs)
    if (written === late.length) return
    this.#late = [...late.slice(written), ...this.#late]
    this.#schedule()
  }

  /** Returns how many were written before time ran out: some in any case. */
  #write(connections: readonly Flushable[], untilMs: number): number {
    const { length } = connections
    for (let at = 0; at < length; at++) {
      if (at > 0 && at % UNTIMED === 0 && this.#clock.monotonic() >= untilMs) return at
      ;(connections[at] as Flushable).flush()
    }
    return length
  }
}
