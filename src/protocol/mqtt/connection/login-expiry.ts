// SPDX-License-Identifier: Apache-2.0
// A client that came in with a token is looked at again when that expires.
import type { Clock } from '#base/port/clock'
import type { DeadlineWheel, Expiring } from '#broker'

export class LoginExpiry implements Expiring {
  readonly #clock: Clock
  readonly #deadlines: DeadlineWheel
  readonly #expiresAtMs: number
  readonly #review: () => void
  #isOver = false

  /** `review` calls `end` when the client has to go. */
  constructor(clock: Clock, deadlines: DeadlineWheel, expiresAtMs: number, review: () => void) {
    this.#clock = clock
    this.#deadlines = deadlines
    this.#expiresAtMs = expiresAtMs
    this.#review = review
    deadlines.add(this)
  }

  /** The clock by which tokens expire may be set. */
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
