// SPDX-License-Identifier: Apache-2.0
// Backpressure for one connection: while memory is short, its client is told to queue calls instead of opening them. Refusals alone
// would not end an overload, because HTTP/2 interleaves the requests, so the memory fills with parts of them and none completes.
import type { Clock, Timer } from '#base/port/clock'

export const CALL_WINDOW = Object.freeze({ min: 32, max: 1024 })
/** The window doubles after each such period without pressure. */
const GROWTH_MS = 1_000

export class CallWindow {
  readonly #clock: Pick<Clock, 'after'>
  readonly #announce: (calls: number) => void
  #calls: number = CALL_WINDOW.max
  #hadPressure = false
  #timer: Timer | undefined

  constructor(clock: Pick<Clock, 'after'>, announce: (calls: number) => void) {
    this.#clock = clock
    this.#announce = announce
  }

  onPressure(): void {
    this.#hadPressure = true
    if (this.#calls > CALL_WINDOW.min) this.#resize(CALL_WINDOW.min)
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** An unchanged window is announced too, because long polls that began meanwhile take up part of it until then. */
  #resize(calls: number): void {
    this.stop()
    this.#calls = calls
    this.#hadPressure = false
    this.#announce(calls)
    if (calls < CALL_WINDOW.max) this.#timer = this.#clock.after(GROWTH_MS, () => this.#resize(this.#hadPressure ? calls : 2 * calls))
  }
}
