// SPDX-License-Identifier: Apache-2.0
// Keeps the kernel's listen queue as short as the process can empty in a second (D-2904). Node accepts one connection per event-loop
// turn, oldest first. Behind a long queue, a busy process would accept only clients that have given up.
import type { Clock, Timer } from '#base/port/clock'

/** somaxconn may lower the maximum. */
export const BACKLOG = Object.freeze({ min: 64, max: 4096 })
const QUEUE_MS = 1_000
/** A shorter run of accepts says little about their rate. */
const SAMPLE = Object.freeze({ ms: 250, accepts: 8 })
/** Spans the gap between two waves of retransmitted SYNs. */
const RESTORE_MS = 3_000

export class ListenBacklog {
  readonly #clock: Clock
  readonly #resize: (count: number) => void
  /** Set while every turn accepts a connection, which means that the queue is not empty. */
  #run: { readonly sinceMs: number; accepts: number } | undefined
  #hasAccepted = false
  #restore: Timer | undefined

  constructor(clock: Clock, resize: (count: number) => void) {
    this.#clock = clock
    this.#resize = resize
  }

  onAccepted(): void {
    const nowMs = this.#clock.monotonic()
    const run = this.#run
    this.#hasAccepted = true
    if (run === undefined) this.#clock.endOfTurn(this.#endTurn)
    else if (++run.accepts < SAMPLE.accepts || nowMs - run.sinceMs < SAMPLE.ms) return
    else this.#limit(Math.round((run.accepts * QUEUE_MS) / (nowMs - run.sinceMs)))
    this.#run = { sinceMs: nowMs, accepts: 0 }
  }

  stop(): void {
    this.#restore?.cancel()
  }

  #limit(count: number): void {
    this.#resize(Math.min(Math.max(count, BACKLOG.min), BACKLOG.max))
    this.#restore?.cancel()
    this.#restore = this.#clock.after(RESTORE_MS, () => this.#resize(BACKLOG.max))
  }

  readonly #endTurn = (): void => {
    if (this.#hasAccepted) this.#clock.endOfTurn(this.#endTurn)
    else this.#run = undefined
    this.#hasAccepted = false
  }
}
