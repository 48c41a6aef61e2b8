// SPDX-License-Identifier: Apache-2.0
// Reauthorizes a client when its token expires.
import type { Clock } from '#base/port/clock'
import type { DeadlineWheel, Expiring } from '#broker'

export class LoginExpiry implements Expiring {
  readonly #clock: Clock
  readonly #deadlines: DeadlineWheel
  readonly #expiresAtMs: number
  readonly #review: () => void
  #isOver = false

  /** `review` must call `end` if it disconnects the client. */
  constructor(clock: Clock, deadlines: DeadlineWheel, expiresAtMs: number, review: () => void) {
    this.#clock = clock
    this.#deadlines = deadlines
    this.#expiresAtMs = expiresAtMs
    this.#review = review
    deadlines.add(this)
  }

  /** Computed on every read, because the wall clock may be adjusted. */
  get deadlineMs(): number {
    return this.#clock.monotonic() + this.#expiresAtMs - this.#clock.realtime()
  }

  onDeadline(): void {
    this.#review()
    if (!this.#isOver) this.#deadlines.add(this)
  }

  end(): void {
    this.#isOver = true
    this.#deadlines.remove(this)
  }
}
