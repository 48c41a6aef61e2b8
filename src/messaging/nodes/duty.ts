// SPDX-License-Identifier: Apache-2.0
// Runs passes over stored work, one at a time: whenever the work has changed, and when its next item is due. Only that time is in memory.
import { poll } from '#base/async/poller'
import { isPlatformError } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { DutyRows, TimerClock } from '#contract/client/duty-client'

/** Interval at which the version is compared, which needs no I/O. */
const CHECK_INTERVAL_MS = 250
const RETRY_MS = 1_000
const PASS_INTERVAL_MS_MAX = 30_000

export interface DutyWork {
  /** Changes whenever the work does. Empty while this node has none. */
  version(): string
  /** While there are none, the duty has no timer. */
  readonly rows: DutyRows
  /** Handles what is due, and returns the time of the next pass. A pass that rejects with a PlatformError is repeated. */
  pass(nowMs: number): Promise<number>
}

export class Duty {
  readonly #clock: Clock
  readonly #time: TimerClock
  readonly #work: DutyWork
  #version = ''
  #nextMs = Number.POSITIVE_INFINITY
  #timer: Timer | undefined
  #checking: Promise<void> | undefined
  #isStopped = false

  constructor(clock: Clock, time: TimerClock, work: DutyWork) {
    this.#clock = clock
    this.#time = time
    this.#work = work
  }

  /** Resolves after the first pass. */
  start(): Promise<void> {
    this.#checking = this.#check()
    return this.#checking
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#checking
  }

  /** Requests another pass even if nothing changes. */
  retryLater(): void {
    this.#nextMs = Math.min(this.#nextMs, this.#time.now() + RETRY_MS)
  }

  async #check(): Promise<void> {
    const version = this.#work.version()
    const nowMs = this.#time.now()
    if (version !== this.#version || nowMs >= this.#nextMs) {
      this.#version = version
      this.#nextMs = Number.POSITIVE_INFINITY
      if (version !== '') await this.#pass(nowMs)
    }
    if (this.#canSleep()) this.#work.rows.onceFilled(() => this.#schedule())
    else this.#schedule()
  }

  #schedule(): void {
    if (this.#isStopped) return
    const check = (): void => void this.start()
    this.#timer = this.#isDueSoon()
      ? this.#clock.after(Math.max(this.#nextMs - this.#time.now(), 0), check)
      : poll(this.#clock, CHECK_INTERVAL_MS, check, () => this.#needsCheck())
  }

  #canSleep(): boolean {
    return this.#version === '' && this.#work.rows.isEmpty()
  }

  #needsCheck(): boolean {
    return this.#canSleep() || this.#work.version() !== this.#version || this.#isDueSoon()
  }

  #isDueSoon(): boolean {
    return this.#nextMs !== Number.POSITIVE_INFINITY && this.#nextMs - this.#time.now() < CHECK_INTERVAL_MS
  }

  async #pass(nowMs: number): Promise<void> {
    try {
      // The duties may have left and returned during the pass, unnoticed by the version.
      const nextMs = Math.min(await this.#work.pass(nowMs), nowMs + PASS_INTERVAL_MS_MAX)
      this.#nextMs = Math.min(this.#nextMs, nextMs)
      if (this.#work.version() !== this.#version) this.retryLater()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.retryLater()
    }
  }
}
