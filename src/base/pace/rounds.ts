// SPDX-License-Identifier: Apache-2.0
// Does a piece of work again and again, with a pause between the end of one round and the beginning of the next.
import type { Clock, Timer } from '../port/clock.ts'

export class Rounds {
  readonly #clock: Pick<Clock, 'after'>
  readonly #pauseMs: number
  readonly #round: () => Promise<void>
  #timer: Timer | undefined

  constructor(clock: Pick<Clock, 'after'>, pauseMs: number, round: () => Promise<void>) {
    this.#clock = clock
    this.#pauseMs = pauseMs
    this.#round = round
  }

  get isRunning(): boolean {
    return this.#timer !== undefined
  }

  /** The first round comes after a pause. */
  start(): void {
    this.#timer = this.#clock.after(this.#pauseMs, () => {
      void this.#round().then(() => {
        if (this.isRunning) this.start()
      })
    })
  }

  /** A round that is under way goes on. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
