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

  /** With `hasWork`, the task is polled: it runs only while there is work, and on shared ticks, so a delay may be shorter. */
  constructor(clock: Pick<Clock, 'after' | 'poller'>, pauseMs: number, task: () => Promise<void>, hasWork?: () => boolean) {
    this.#clock = clock
    this.#pauseMs = pauseMs
    this.#task = task
    this.#hasWork = hasWork
  }

  get isRunning(): boolean {
    return this.#timer !== undefined
  }

  /** The first run follows one delay. */
  start(): void {
    this.#schedule(this.#hasWork !== undefined)
  }

  #schedule(isPolled: boolean): void {
    const run = (): void => {
      void this.#task().then(() => {
        if (this.isRunning) this.#schedule(isPolled || this.#pauseMs <= SHARED_PAUSE_MS_MAX)
      })
    }
    this.#timer = isPolled ? poll(this.#clock, this.#pauseMs, run, this.#hasWork) : this.#clock.after(this.#pauseMs, run)
  }

  /** Does not interrupt a run in progress. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
