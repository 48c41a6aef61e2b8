// SPDX-License-Identifier: Apache-2.0
// Runs an asynchronous task repeatedly, with a delay between runs.

import type { Clock, Timer } from '../port/clock.ts'
import { poll } from './poller.ts'

/** Tasks that run this often continue on shared ticks, because their wake-ups would cost an idle node more than their work. */
const SHARED_PAUSE_MS_MAX = 2_000

export class PeriodicTask {
  readonly #clock: Pick<Clock, 'after' | 'poller'>
  readonly #pauseMs: number
  readonly #task: () => Promise<void>
  readonly #hasWork: (() => boolean) | undefined
  #timer: Timer | undefined
  #isRunning = false
  #isBusy = false

  /** With `hasWork`, the task is polled: it runs only while there is work, and on shared ticks, so a delay may be shorter. */
  constructor(clock: Pick<Clock, 'after' | 'poller'>, pauseMs: number, task: () => Promise<void>, hasWork?: () => boolean) {
    this.#clock = clock
    this.#pauseMs = pauseMs
    this.#task = task
    this.#hasWork = hasWork
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  /** The first run follows one delay, which begins after a run in progress. Does nothing if the task is started. */
  start(): void {
    if (!this.#isRunning && !this.#isBusy) this.#schedule(this.#hasWork !== undefined)
    this.#isRunning = true
  }

  #schedule(isPolled: boolean): void {
    const run = (): void => {
      this.#isBusy = true
      void this.#task().then(() => {
        this.#isBusy = false
        if (this.isRunning) this.#schedule(isPolled || this.#pauseMs <= SHARED_PAUSE_MS_MAX)
      })
    }
    this.#timer = isPolled ? poll(this.#clock, this.#pauseMs, run, this.#hasWork) : this.#clock.after(this.#pauseMs, run)
  }

  /** Does not interrupt a run in progress. */
  stop(): void {
    this.#timer?.cancel()
    this.#isRunning = false
  }
}
