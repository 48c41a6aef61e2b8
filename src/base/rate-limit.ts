// SPDX-License-Identifier: Apache-2.0
// A token bucket that allows debt. Work is never refused: the caller pauses until the debt is repaid, so a throttled client loses
// nothing.
import type { Clock } from './port/clock.ts'

const SECOND_MS = 1_000

export class RateLimit {
  readonly #clock: Clock
  /** At most one second's worth; negative when in debt. */
  #tokens = 0
  #ratePerSecond = 0
  #refilledMs: number

  constructor(clock: Clock) {
    this.#clock = clock
    this.#refilledMs = clock.monotonic()
  }

  /** Takes `count` tokens and returns how long to pause, in ms. A rate of 0 means unlimited. The rate may change between calls. */
  take(count: number, ratePerSecond: number): number {
    if (ratePerSecond === 0) {
      this.#ratePerSecond = 0
      return 0
    }
    const nowMs = this.#clock.monotonic()
    // The bucket starts full, and is refilled when the rate changes.
    const gained =
      this.#ratePerSecond === ratePerSecond ? ((nowMs - this.#refilledMs) * ratePerSecond) / SECOND_MS : ratePerSecond - this.#tokens
    this.#ratePerSecond = ratePerSecond
    this.#refilledMs = nowMs
    this.#tokens = Math.min(this.#tokens + gained, ratePerSecond) - count
    return this.#tokens >= 0 ? 0 : Math.ceil((-this.#tokens * SECOND_MS) / ratePerSecond)
  }
}

/** Clients choose the keys, so the least recently used buckets are dropped. */
const BUCKETS_MAX = 50_000

/** Rate limits that several clients share by key. */
export class RateBuckets {
  readonly #clock: Clock
  readonly #buckets = new Map<string, RateLimit>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** See `RateLimit.take`. */
  take(key: string, count: number, ratePerSecond: number): number {
    const rate = this.#buckets.get(key) ?? new RateLimit(this.#clock)
    this.#buckets.delete(key)
    this.#buckets.set(key, rate)
    if (this.#buckets.size > BUCKETS_MAX) this.#buckets.delete(this.#buckets.keys().next().value ?? '')
    return rate.take(count, ratePerSecond)
  }
}
