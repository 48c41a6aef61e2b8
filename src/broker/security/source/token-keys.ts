// SPDX-License-Identifier: Apache-2.0
// The keys that verify one issuer's tokens: a secret, a key file or a JWKS endpoint.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { FileReader } from '#base/port/file-reader'
import type { ServiceClient, SourceClients } from '#base/port/source-client'
import { isJsonObject } from '#base/text/json'
import { requestJson, TOO_MANY_REQUESTS } from './request-json.ts'
import type { VerifyingKey } from './token.ts'

export interface TokenKeys {
  /** Returns the candidate keys for a key id. Rejects if they are unavailable. */
  find(keyId: string | undefined): Promise<readonly VerifyingKey[]>
  close(): void
}

export class SecretKey implements TokenKeys {
  readonly #keys: readonly VerifyingKey[]

  constructor(key: VerifyingKey) {
    this.#keys = [key]
  }

  async find(): Promise<readonly VerifyingKey[]> {
    return this.#keys
  }

  close(): void {}
}

interface KeyPorts {
  readonly clock: Clock
  readonly files: FileReader
  readonly sources: SourceClients
}

/** The minimum interval between checks of the key file. */
const FILE_AGE_MS_MAX = 10_000

/** A key in a file, which may change. */
export class FileKey implements TokenKeys {
  readonly #path: string
  readonly #ports: KeyPorts
  #key: VerifyingKey | undefined
  #stamp: string | undefined
  #checkedMs = Number.NEGATIVE_INFINITY

  constructor(path: string, ports: KeyPorts) {
    this.#path = path
    this.#ports = ports
  }

  async find(): Promise<readonly VerifyingKey[]> {
    const { clock, files, sources } = this.#ports
    const nowMs = clock.monotonic()
    if (this.#key !== undefined && nowMs - this.#checkedMs < FILE_AGE_MS_MAX) return [this.#key]
    const stamp = await files.stamp(this.#path)
    if (this.#key === undefined || stamp !== this.#stamp) {
      const key = sources.publicKey(await files.read(this.#path))
      if (key === undefined) throw new PlatformError(ERROR_CODES.invalid, `${this.#path} has no public key that tokens can be signed for`)
      this.#key = key
      this.#stamp = stamp
    }
    this.#checkedMs = nowMs
    return [this.#key]
  }

  close(): void {}
}

/** Keys are refreshed in the background after the first age, and expire after the second. */
const KEYS_AGE_MS = 5 * 60_000
const KEYS_AGE_MS_MAX = 60 * 60_000
/** Rate-limits JWKS requests, because any client can send an unknown key id. Failed requests are retried sooner. */
const REQUEST_PAUSE_MS = 30_000
const RETRY_PAUSE_MS = 2_000
const KEYS_MAX = 64

interface PublishedKey {
  readonly id: unknown
  readonly key: VerifyingKey
}

/** A JSON Web Key Set (RFC 7517 section 5). */
export class PublishedKeys implements TokenKeys {
  readonly #url: string
  readonly #clock: Clock
  readonly #http: ServiceClient
  readonly #timeoutMs: number
  #keys: readonly PublishedKey[] = []
  #receivedMs = Number.NEGATIVE_INFINITY
  #requestedMs = Number.NEGATIVE_INFINITY
  #request: Promise<void> | undefined
  #failure: unknown

  constructor(url: string, timeoutMs: number, http: ServiceClient, clock: Clock) {
    this.#url = url
    this.#timeoutMs = timeoutMs
    this.#http = http
    this.#clock = clock
  }

  async find(keyId: string | undefined): Promise<readonly VerifyingKey[]> {
    const ageMs = this.#clock.monotonic() - this.#receivedMs
    if (ageMs > KEYS_AGE_MS_MAX) {
      await this.#refresh()
      if (this.#clock.monotonic() - this.#receivedMs > KEYS_AGE_MS_MAX) throw this.#failure
    } else if (ageMs > KEYS_AGE_MS) void this.#refresh()
    const known = this.#named(keyId)
    if (known.length > 0) return known
    // Issuers change their keys, and sign with a new one soon after it is published.
    await this.#refresh()
    // While the issuer is down, an unknown key says nothing against the token.
    if (this.#failure !== undefined) throw this.#failure
    return this.#named(keyId)
  }

  close(): void {
    this.#http.close()
  }

  #named(keyId: string | undefined): readonly VerifyingKey[] {
    return this.#keys.filter(({ id }) => keyId === undefined || id === undefined || id === keyId).map(({ key }) => key)
  }

  /** Fetches the keys, subject to the rate limit. Concurrent callers share one request. Never rejects. */
  #refresh(): Promise<void> {
    if (this.#request !== undefined) return this.#request
    const isThrottled = isPlatformError(this.#failure) && this.#failure.detail['status'] === TOO_MANY_REQUESTS
    const pauseMs = this.#failure === undefined || isThrottled ? REQUEST_PAUSE_MS : RETRY_PAUSE_MS
    const nowMs = this.#clock.monotonic()
    if (nowMs - this.#requestedMs < pauseMs) return Promise.resolve()
    this.#requestedMs = nowMs
    this.#request = this.#receive()
      .then(
        (keys) => {
          this.#keys = keys
          this.#receivedMs = this.#clock.monotonic()
          this.#failure = undefined
        },
        (error: unknown) => {
          this.#failure = error
        },
      )
      .finally(() => {
        this.#request = undefined
      })
    return this.#request
  }

  async #receive(): Promise<readonly PublishedKey[]> {
    const headers = { accept: 'application/json' }
    const request = { method: 'GET', url: this.#url, headers, body: undefined, timeoutMs: this.#timeoutMs }
    const { keys: listed, jwks_uri: discovered } = await requestJson(this.#http, request)
    if (!Array.isArray(listed)) {
      const advice = discovered === undefined ? '' : ': this is an OpenID discovery document, so use its jwks_uri'
      throw new PlatformError(ERROR_CODES.invalid, `jwks_url answered without a set of keys${advice}`)
    }
    return listed.flatMap(publishedKey).slice(0, KEYS_MAX)
  }
}

/** Only public signature keys count: with a published HMAC secret anybody could sign. */
function publishedKey(listed: unknown): readonly PublishedKey[] {
  if (!isJsonObject(listed)) return []
  // Other members are dropped, because Web Crypto refuses public keys whose key_ops include "sign".
  const { kid, use, kty, alg, n, e, crv, x, y } = listed
  return use !== 'enc' && (kty === 'RSA' || kty === 'EC') ? [{ id: kid, key: { kty, alg, n, e, crv, x, y } }] : []
}
