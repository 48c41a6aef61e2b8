// SPDX-License-Identifier: Apache-2.0
// Verifies the issuer's JWT access tokens for the admin API, with the keys that the issuer publishes.
import { BoundedMap } from '#base/collection/bounded-map'
import { SOURCE_DEFAULTS } from '#base/config/section/authentication-schema'
import type { OidcSettings } from '#base/config/section/oidc-schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { isSignedByAny, namesAt, type Token, TokenReader, validateClaims } from '#base/token/token'
import type { TokenKeys } from '#base/token/token-keys'
import type { Claims } from './identity.ts'

/** A verified signature is remembered this long, so a key that the issuer withdraws is trusted at most this much longer. */
const VERIFIED_MS = 60_000
const VERIFIED_MAX = 1_000
/** Signatures are verified in the thread pool, where disk writes must not queue behind many of them. */
const VERIFYING_MAX = 256
const ENTRA_V1_ADVICE = ': for Entra ID, set requestedAccessTokenVersion to 2 in the manifest of the application'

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
    const { audience } = this.#settings
    const known = this.#verified.get(text)
    if (known !== undefined && this.#clock.monotonic() - known.atMs < VERIFIED_MS)
      return this.#problemOf(known.claims, audience) ?? known.claims
    const token = await this.#reader.read(Buffer.from(text))
    if (token === undefined) return 'is not a JWT'
    // These checks come first, because they need no request to the issuer.
    const problem = this.#problemOf(token.claims, audience)
    if (problem !== undefined) return problem
    if (isRefusedIdToken(token, this.#settings)) return 'is an ID token, and the API takes only access tokens'
    if (!(await this.#isSigned(token))) return 'is not signed by a key of the issuer'
    this.#verified.set(text, { claims: token.claims, atMs: this.#clock.monotonic() })
    return token.claims
  }

  /**
   * The claims of the access token that came with a login, if the issuer has signed it for that client and subject. Its audience does
   * not matter, because the node has it from the token endpoint and not from a caller.
   */
  async ofLogin(text: string, clientId: string, subject: string): Promise<Claims | undefined> {
    const token = await this.#reader.read(Buffer.from(text))
    if (token?.claims['azp'] !== clientId || token.claims['sub'] !== subject) return undefined
    const [audience] = namesAt(token.claims, 'aud') ?? []
    return this.#problemOf(token.claims, audience) === undefined && (await this.#isSigned(token)) ? token.claims : undefined
  }

  #problemOf(claims: Claims, audience: string | undefined): string | undefined {
    if (audience === '') return 'is not accepted, because admin.oidc.audience is not set'
    if (claims['iss'] !== this.#settings.issuer) return `is from another issuer${claims['ver'] === '1.0' ? ENTRA_V1_ADVICE : ''}`
    return validateClaims(claims, { audience, expiryRequired: true, leewayMs: SOURCE_DEFAULTS.leewayMs }, this.#clock.realtime())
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
function isRefusedIdToken({ type = '', claims }: Token, { clientId, deviceClientId, acceptIdTokens }: OidcSettings): boolean {
  // Keycloak has the type as a claim.
  if (/^(application\/)?at\+jwt$/i.test(type) || claims['typ'] === 'Bearer') return false
  const isForLogin = [claims['aud']].flat().some((audience) => audience === clientId || audience === (deviceClientId || clientId))
  if (claims['typ'] === 'ID' || 'nonce' in claims || 'at_hash' in claims) return isForLogin || !acceptIdTokens
  // Entra ID gives both kinds the client id as their audience, and only access tokens the claim azpacr.
  return isForLogin && !('azpacr' in claims)
}
