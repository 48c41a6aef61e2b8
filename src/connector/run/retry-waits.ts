// SPDX-License-Identifier: Apache-2.0
// Interruptible delays between attempts.

import { backoffMs } from '#base/async/backoff'
import { Sleeper } from '#base/async/sleep'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Random } from '#base/port/random'

const RETRY_BACKOFF = { initialMs: 1_000, maxMs: 60_000 }
/** The retry interval of a blocked connector. */
export const BLOCKED_MS = 60_000

/** The poll interval while the ownership lease has lapsed. */
const POLL_MS = 200

/** Classifies a thrown error: a missing package needs an operator, and anything else is retried. */
export const classifyThrown = (error: unknown): { readonly kind: 'blocked' | 'retry'; readonly reason: string } => ({
  kind: isPlatformError(error, ERROR_CODES.platformUnsupported) ? 'blocked' : 'retry',
  reason: messageOf(error),
})

export class RetryWaits {
  readonly #sleeper: Sleeper
  readonly #random: Pick<Random, 'range'>
  #isStopped = false

  constructor(clock: Clock, random: Pick<Random, 'range'>) {
    this.#sleeper = new Sleeper(clock)
    this.#random = random
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Ends all waits. */
  wake(): void {
    this.#sleeper.wake()
  }

  /** Ends all waits, and those that begin later. */
  stop(): void {
    this.#isStopped = true
    this.wake()
  }

  sleep(ms: number): Promise<void> {
    return this.#isStopped ? Promise.resolve() : this.#sleeper.sleep(ms)
  }

  /** Polls until the condition holds. Returns false when stopped first. */
  async until(condition: () => boolean): Promise<boolean> {
    while (!this.#isStopped && !condition()) await this.sleep(POLL_MS)
    return !this.#isStopped
  }

  /** `attempt` counts from 0. */
  async backOff(attempt: number): Promise<void> {
    await this.sleep(backoffMs(RETRY_BACKOFF, attempt, this.#random))
  }
}
