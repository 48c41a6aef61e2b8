// SPDX-License-Identifier: Apache-2.0
// Waits between attempts, which somebody may cut short.
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { backoffMs } from '#base/pace/backoff'
import { Sleeper } from '#base/pace/sleep'
import type { Clock } from '#base/port/clock'
import type { Random } from '#base/port/random'

const RETRY_BACKOFF = { initialMs: 1_000, maxMs: 60_000 }
/** So often a connector that is blocked looks whether somebody has mended the set-up. */
export const BLOCKED_MS = 60_000

/** Between two looks whether this node may run the connector again. */
const LOOK_MS = 200

/** What to wait for after an attempt that threw an error: people, or only time. */
export const thrownBy = (error: unknown): { readonly kind: 'blocked' | 'retry'; readonly reason: string } => ({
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

  /** False when it was stopped before. */
  async until(mayGoOn: () => boolean): Promise<boolean> {
    while (!this.#isStopped && !mayGoOn()) await this.sleep(LOOK_MS)
    return !this.#isStopped
  }

  /** After so many attempts before. */
  async backOff(attempt: number): Promise<void> {
    await this.sleep(backoffMs(RETRY_BACKOFF, attempt, this.#random))
  }
}
