// SPDX-License-Identifier: Apache-2.0
// Wraps an authentication source with a timeout, a concurrency limit, a bounded queue and an optional cache, so that a hung source
// affects only its own clients.

import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Hashing } from '#base/port/hashing'
import type { Redact } from '#base/secret/redaction'
import type { Authenticator, Credentials, Verdict } from '../authenticator.ts'
import type { UserSource } from './user-source.ts'

export interface SourceBounds {
  /** Includes time in the queue. */
  readonly timeoutMs: number
  /** The maximum number of concurrent requests. */
  readonly inFlightMax: number
  readonly waitingMax: number
  /** The cache TTL; 0 disables caching. */
  readonly cacheMs: number
}

interface CacheEntry {
  readonly verdict: Verdict
  readonly untilMs: number
}

/** The oldest entry is evicted. */
const CACHE_ENTRIES_MAX = 10_000

export class BoundedSource implements Authenticator {
  readonly name: string
  readonly #clock: Clock
  readonly #hashing: Hashing
  /** The HMAC key for cache keys, which keeps passwords out of the cache. */
  readonly #secret: Buffer
  readonly #redact: Redact
  readonly #bounds: SourceBounds
  readonly #source: UserSource
  readonly #waiting = new Set<() => void>()
  readonly #cache = new Map<string, CacheEntry>()
  #inFlight = 0

  constructor(
    name: string,
    source: UserSource,
    bounds: SourceBounds,
    deps: { clock: Clock; hashing: Hashing; secret: Buffer; redact: Redact },
  ) {
    this.name = name
    this.#source = source
    this.#bounds = bounds
    this.#clock = deps.clock
    this.#hashing = deps.hashing
    this.#secret = deps.secret
    this.#redact = deps.redact
  }

  async check(credentials: Credentials): Promise<Verdict> {
    const { cacheMs } = this.#bounds
    if (cacheMs === 0) return this.#request(credentials)
    const key = this.#keyOf(credentials)
    const known = this.#cache.get(key)
    if (known !== undefined && known.untilMs > this.#clock.monotonic()) return known.verdict
    const verdict = await this.#request(credentials)
    this.#cache.delete(key)
    if (this.#cache.size >= CACHE_ENTRIES_MAX) this.#cache.delete(this.#cache.keys().next().value as string)
    // A decoy holds the password, and a cached refusal costs no hash either.
    this.#cache.set(key, {
      verdict: verdict.kind === 'unknown' ? { kind: 'unknown' } : verdict,
      untilMs: this.#clock.monotonic() + cacheMs,
    })
    return verdict
  }

  close(): void {
    this.#source.close()
  }

  #request(credentials: Credentials): Promise<Verdict> {
    const { timeoutMs, inFlightMax, waitingMax } = this.#bounds
    if (this.#inFlight >= inFlightMax && this.#waiting.size >= waitingMax) {
      return Promise.reject(new PlatformError(ERROR_CODES.quotaExceeded, `too many clients wait for the source ${this.name}`))
    }
    return new Promise((resolve, reject) => {
      let isInFlight = false
      const end = (): void => {
        timer.cancel()
        if (!isInFlight) return
        isInFlight = false
        this.#inFlight--
        this.#callNext()
      }
      const begin = (): void => {
        isInFlight = true
        this.#inFlight++
        void this.#source
          .check(credentials)
          .then(resolve, (error: unknown) => reject(this.#redacted(error)))
          .finally(end)
      }
      const timer = this.#clock.after(timeoutMs, () => {
        this.#waiting.delete(begin)
        reject(new PlatformError(ERROR_CODES.unreachable, `the source gave no answer within ${timeoutMs} ms`))
        end()
      })
      if (this.#inFlight < inFlightMax) begin()
      else this.#waiting.add(begin)
    })
  }

  #redacted(error: unknown): PlatformError {
    return new PlatformError(isPlatformError(error) ? error.code : ERROR_CODES.unreachable, this.#redact(messageOf(error)))
  }

  #callNext(): void {
    const [next] = this.#waiting
    if (next === undefined) return
    this.#waiting.delete(next)
    next()
  }

  #keyOf({ userName, password, clientId, address }: Credentials): string {
    const parts = [userName, clientId, address, password.toString('base64')]
    return this.#hashing.hmac('sha256', this.#secret, JSON.stringify(parts)).toString('base64')
  }
}
