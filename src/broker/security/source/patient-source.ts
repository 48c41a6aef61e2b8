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

export interface Patience {
  /** Includes time in the queue. */
  readonly timeoutMs: number
  /** The maximum number of concurrent requests. */
  readonly askingMax: number
  readonly waitingMax: number
  /** The cache TTL; 0 disables caching. */
  readonly cacheMs: number
}

interface Remembered {
  readonly verdict: Verdict
  readonly untilMs: number
}

/** The oldest entry is evicted. */
const REMEMBERED_MAX = 10_000

export class PatientSource implements Authenticator {
  readonly name: string
  readonly #clock: Clock
  readonly #hashing: Hashing
  /** The HMAC key for cache keys, which keeps passwords out of the cache. */
  readonly #secret: Buffer
  readonly #redact: Redact
  readonly #patience: Patience
  readonly #source: UserSource
  readonly #waiting = new Set<() => void>()
  readonly #remembered = new Map<string, Remembered>()
  #asking = 0

  constructor(
    name: string,
    source: UserSource,
    patience: Patience,
    ground: { clock: Clock; hashing: Hashing; secret: Buffer; redact: Redact },
  ) {
    this.name = name
    this.#source = source
    this.#patience = patience
    this.#clock = ground.clock
    this.#hashing = ground.hashing
    this.#secret = ground.secret
    this.#redact = ground.redact
  }

  async check(credentials: Credentials): Promise<Verdict> {
    const { cacheMs } = this.#patience
    if (cacheMs === 0) return this.#ask(credentials)
    const key = this.#keyOf(credentials)
    const known = this.#remembered.get(key)
    if (known !== undefined && known.untilMs > this.#clock.monotonic()) return known.verdict
    const verdict = await this.#ask(credentials)
    this.#remembered.delete(key)
    if (this.#remembered.size >= REMEMBERED_MAX) this.#remembered.delete(this.#remembered.keys().next().value as string)
    this.#remembered.set(key, { verdict, untilMs: this.#clock.monotonic() + cacheMs })
    return verdict
  }

  close(): void {
    this.#source.close()
  }

  #ask(credentials: Credentials): Promise<Verdict> {
    const { timeoutMs, askingMax, waitingMax } = this.#patience
    if (this.#asking >= askingMax && this.#waiting.size >= waitingMax) {
      return Promise.reject(new PlatformError(ERROR_CODES.quotaExceeded, `too many clients wait for the source ${this.name}`))
    }
    return new Promise((resolve, reject) => {
      let isAsking = false
      const end = (): void => {
        timer.cancel()
        if (!isAsking) return
        isAsking = false
        this.#asking--
        this.#callNext()
      }
      const begin = (): void => {
        isAsking = true
        this.#asking++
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
      if (this.#asking < askingMax) begin()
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
