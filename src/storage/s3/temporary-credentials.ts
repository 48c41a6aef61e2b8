// SPDX-License-Identifier: Apache-2.0
// Caches temporary S3 credentials, and renews them before they expire.
import type { TemporaryKey } from '#base/port/backends'
import type { Clock } from '#base/port/clock'

interface Session {
  readonly key: TemporaryKey
  renewAtMs: number
}

const RENEWAL_RETRY_MS = 10_000
/** Credentials are not used this close to their expiry. */
const EXPIRY_MARGIN_MS = 60_000

export class TemporaryCredentials {
  readonly #clock: Clock
  readonly #fetch: () => Promise<TemporaryKey>
  #session: Session | undefined
  #renewal: Promise<TemporaryKey> | undefined

  constructor(clock: Clock, fetchKey: () => Promise<TemporaryKey>) {
    this.#clock = clock
    this.#fetch = fetchKey
  }

  /** Credentials are renewed in the background after half their lifetime, so a short outage of their issuer delays no request. */
  async key(): Promise<TemporaryKey> {
    const session = this.#session
    const nowMs = this.#clock.realtime()
    if (session === undefined || nowMs >= session.key.expiresAtMs - EXPIRY_MARGIN_MS) return await this.#renew()
    if (nowMs >= session.renewAtMs) {
      session.renewAtMs = nowMs + RENEWAL_RETRY_MS
      // A persistent failure reaches the caller once the session has expired.
      this.#renew().catch(() => undefined)
    }
    return session.key
  }

  /** Forgets a key that S3 has rejected. */
  discard(key: TemporaryKey): void {
    if (this.#session?.key === key) this.#session = undefined
  }

  #renew(): Promise<TemporaryKey> {
    this.#renewal ??= this.#openSession().finally(() => {
      this.#renewal = undefined
    })
    return this.#renewal
  }

  async #openSession(): Promise<TemporaryKey> {
    const key = await this.#fetch()
    this.#session = { key, renewAtMs: (this.#clock.realtime() + key.expiresAtMs) / 2 }
    return key
  }
}
