// SPDX-License-Identifier: Apache-2.0
// Verifies the issuer's JWT access tokens for the admin API, with the keys that the issuer publishes.
import { BoundedMap } from '#base/collection/bounded-map'
import { SOURCE_DEFAULTS } from '#base/config/section/authentication-schema'
import type { OidcSettings } from '#base/config/section/oidc-schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { isSignedByAny, type Token, TokenReader, validateClaims } from '#base/token/token'
import type { TokenKeys } from '#base/token/token-keys'
import type { Claims } from './identity.ts'

/** A verified signature is remembered this long, so a key that the issuer withdraws is trusted at most this much longer. */
const VERIFIED_MS = 60_000
const VERIFIED_MAX = 1_000
/** Signatures are verified in the thread pool, where disk writes must not queue behind many of them. */
const VERIFYING_MAX = 256

export class AccessTokens {
  readonly #settings: OidcSettings
  readonly #keys: TokenKeys
  readonly #clock: Clock
  readonly #reader = new TokenReader()
  readonly #verified = new BoundedMap<string, { readonly claims: Claims; readonly atMs: number }>(VERIFIED_MAX)
  #verifying = 0

  constructor(settings: OidcSettings, keys: TokenKeys, clock: Clock) {
    this.#settings = settings
    this.#keys = keys
    this.#clock = clock
  }

  /** Returns the claims, or the words that complete 'the token …'. Rejects with unreachable if the issuer's keys are unavailable. */
  async verify(text: string): Promise<Claims | string> {
    const known = this.#verified.get(text)
    if (known !== undefined && this.#clock.monotonic() - known.atMs < VERIFIED_MS) return this.#problemOf(known.claims) ?? known.claims
    const token = await this.#reader.read(Buffer.from(text))
    if (token === undefined) return 'is not a JWT'
    // These checks come first, because they need no request to the issuer.
    const problem = this.#problemOf(token.claims)
    if (problem !== undefined) return problem
    if (isIdToken(token, this.#settings.clientId)) return 'is an ID token, and the API takes only access tokens'
    if (!(await this.#isSigned(token))) return 'is not signed by a key of the issuer'
    this.#verified.set(text, { claims: token.claims, atMs: this.#clock.monotonic() })
    return token.claims
  }

  #problemOf(claims: Claims): string | undefined {
    const { issuer, audience } = this.#settings
    if (audience === '') return 'is not accepted, because admin.oidc.audience is not set'
    if (claims['iss'] !== issuer) return 'is from another issuer'
    if (claims['exp'] === undefined) return 'has no exp claim'
    return validateClaims(claims, { audience, leewayMs: SOURCE_DEFAULTS.leewayMs }, this.#clock.realtime())
  }

  async #isSigned(token: Token): Promise<boolean> {
    if (this.#verifying >= VERIFYING_MAX) throw new PlatformError(ERROR_CODES.quotaExceeded, 'too many tokens wait to be verified')
    this.#verifying++
    try {
      return await isSignedByAny(token, await this.#keys.find(token.keyId))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      throw new PlatformError(ERROR_CODES.unreachable, `the keys of the issuer are unavailable: ${error.message}`)
    } finally {
      this.#verifying--
    }
  }
}

/** Few issuers mark their access tokens as RFC 9068 asks, so an unmarked token counts as an ID token if it looks like one. */
function isIdToken({ type = '', claims }: Token, clientId: string): boolean {
  // Keycloak has the type as a claim.
  if (/^(application\/)?at\+jwt$/i.test(type) || claims['typ'] === 'Bearer') return false
  return claims['typ'] === 'ID' || 'nonce' in claims || 'at_hash' in claims || [claims['aud']].flat().includes(clientId)
}
