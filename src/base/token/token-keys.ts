// SPDX-License-Identifier: Apache-2.0
// The keys that verify one issuer's tokens: a secret, a key file, or a JWKS endpoint, which may be discovered.
import { isPlatformError, PlatformError } from '../error.ts'
import { ERROR_CODES } from '../error-code.ts'
import type { Clock } from '../port/clock.ts'
import type { FileReader } from '../port/file-reader.ts'
import type { ServiceClient, SourceClients } from '../port/source-client.ts'
import { isJsonObject } from '../text/json.ts'
import { isSecureUrl } from './issuer-url.ts'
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

/** The URL of a key set, or the issuer whose OpenID Connect discovery document names it. */
export type KeySetLocation = { readonly jwksUrl: string } | { readonly issuer: string }

/** A JSON Web Key Set (RFC 7517 section 5). */
export class PublishedKeys implements TokenKeys {
  readonly #location: KeySetLocation
  readonly #clock: Clock
  readonly #http: ServiceClient
  readonly #timeoutMs: number
  #keys: readonly PublishedKey[] = []
  #receivedMs = Number.NEGATIVE_INFINITY
  #requestedMs = Number.NEGATIVE_INFINITY
  #request: Promise<void> | undefined
  #failure: unknown

  constructor(location: KeySetLocation, timeoutMs: number, http: ServiceClient, clock: Clock) {
    this.#location = location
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
    const location = this.#location
    const { keys: listed, jwks_uri: discovered } = await this.#get(
      'issuer' in location ? await this.#discover(location.issuer) : location.jwksUrl,
    )
    if (!Array.isArray(listed)) {
      const advice = discovered === undefined ? '' : ': this is an OpenID discovery document, so use its jwks_uri, or set only issuer'
      throw new PlatformError(ERROR_CODES.invalid, `jwks_url answered without a set of keys${advice}`)
    }
    return listed.flatMap(publishedKey).slice(0, KEYS_MAX)
  }

  /** Returns the URL of the issuer's key set (OpenID Connect Discovery 1.0, section 4). */
  async #discover(issuer: string): Promise<string> {
    const { issuer: named, jwks_uri: url } = await this.#get(`${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`)
    if (named !== issuer)
      throw new PlatformError(ERROR_CODES.invalid, `the discovery document of ${issuer} names the issuer ${JSON.stringify(named)}`)
    if (typeof url === 'string' && isSecureUrl(url)) return url
    throw new PlatformError(ERROR_CODES.invalid, `the discovery document of ${issuer} has no https URL as its jwks_uri`)
  }

  #get(url: string): Promise<Readonly<Record<string, unknown>>> {
    const headers = { accept: 'application/json' }
    return requestJson(this.#http, { method: 'GET', url, headers, body: undefined, timeoutMs: this.#timeoutMs })
  }
}

/** Only public signature keys count: with a published HMAC secret anybody could sign. */
function publishedKey(listed: unknown): readonly PublishedKey[] {
  if (!isJsonObject(listed)) return []
  // Other members are dropped, because Web Crypto refuses public keys whose key_ops include "sign".
  const { kid, use, kty, alg, n, e, crv, x, y } = listed
  return use !== 'enc' && (kty === 'RSA' || kty === 'EC' || kty === 'OKP') ? [{ id: kid, key: { kty, alg, n, e, crv, x, y } }] : []
}
