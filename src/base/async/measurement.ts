// SPDX-License-Identifier: Apache-2.0
// A figure that takes a scan to compute. It is measured only while someone asks for it, by one run at a time that all callers share.
// A long run pauses between its steps and is followed by a rest, so polling costs a bounded share of the time, however much is scanned.
import type { Clock } from '../port/clock.ts'
import { waitAtMost } from './deadline.ts'
import { sleep } from './sleep.ts'

/** A shorter run is not followed by a rest, so small installations always get a current result. */
const FREE_MS = 200
/** Later steps are each followed by a pause. */
const UNPACED_MS = 1000
/** The pause as a multiple of a step's duration, and the rest as one of the work of the run. Together they allow a tenth of the time. */
const PAUSE_FACTOR = 2
const REST_FACTOR = 7
/** A run ends when nobody has asked for this long. */
const ABANDONED_MS = 120_000

export interface Measured<T> {
  readonly value: T
  /** False for the intermediate result of a first run. */
  readonly isComplete: boolean
  /** When the run began, in Unix ms. */
  readonly atMs: number
}

export class Measurement<T> {
  readonly #clock: Clock
  readonly #empty: T
  readonly #steps: () => AsyncIterable<T>
  #latest: Measured<T>
  #failure: { readonly error: unknown } | undefined
  #running: Promise<void> | undefined
  /** Monotonic. */
  #askedMs = 0
  #restsUntilMs = Number.NEGATIVE_INFINITY

  /** `steps` yields the result so far after each short step. `empty` is the result before the first. */
  constructor(clock: Clock, empty: T, steps: () => AsyncIterable<T>) {
    this.#clock = clock
    this.#empty = empty
    this.#steps = steps
    this.#latest = { value: empty, isComplete: false, atMs: 0 }
  }

  get isRunning(): boolean {
    return this.#running !== undefined
  }

  /** Waits up to `waitMs` for a run, and otherwise gives the previous result. Rejects if the last run has failed. */
  async read(waitMs: number): Promise<Measured<T>> {
    this.#askedMs = this.#clock.monotonic()
    if (this.#askedMs >= this.#restsUntilMs)
      this.#running ??= this.#run().finally(() => {
        this.#running = undefined
      })
    if (this.#running !== undefined) await waitAtMost(this.#clock, waitMs, this.#running)
    if (this.#failure !== undefined) throw this.#failure.error
    return this.#latest
  }

  async #run(): Promise<void> {
    const clock = this.#clock
    let result: Measured<T> = { value: this.#empty, isComplete: false, atMs: Math.floor(clock.realtime()) }
    let [stepStartMs, workMs] = [clock.monotonic(), 0]
    const isOutdated = stepStartMs - this.#restsUntilMs > ABANDONED_MS
    if (isOutdated || this.#failure !== undefined || !this.#latest.isComplete) this.#latest = result
    this.#failure = undefined
    try {
      for await (const value of this.#steps()) {
        result = { ...result, value }
        if (!this.#latest.isComplete) this.#latest = result
        const stepMs = clock.monotonic() - stepStartMs
        workMs += stepMs
        if (workMs > UNPACED_MS) await sleep(clock, Math.ceil(PAUSE_FACTOR * stepMs))
        stepStartMs = clock.monotonic()
        if (stepStartMs - this.#askedMs > ABANDONED_MS) return
      }
      this.#latest = { ...result, isComplete: true }
    } catch (error) {
      this.#failure = { error }
    }
    workMs += clock.monotonic() - stepStartMs
    this.#restsUntilMs = clock.monotonic() + REST_FACTOR * Math.max(0, workMs - FREE_MS)
  }
}
