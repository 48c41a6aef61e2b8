// SPDX-License-Identifier: Apache-2.0
// Runs an asynchronous task repeatedly, with a fixed delay between runs.
import type { Clock, Timer } from '../port/clock.ts'

export class PeriodicTask {
  readonly #clock: Pick<Clock, 'after'>
  readonly #pauseMs: number
  readonly #task: () => Promise<void>
  #timer: Timer | undefined

  constructor(clock: Pick<Clock, 'after'>, pauseMs: number, task: () => Promise<void>) {
    this.#clock = clock
    this.#pauseMs = pauseMs
    this.#task = task
  }

  get isRunning(): boolean {
    return this.#timer !== undefined
  }

  /** The first run follows one delay. */
  start(): void {
    this.#timer = this.#clock.after(this.#pauseMs, () => {
      void this.#task().then(() => {
        if (this.isRunning) this.start()
      })
    })
  }

  /** Does not interrupt a run in progress. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
