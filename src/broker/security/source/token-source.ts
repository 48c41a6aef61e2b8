// SPDX-License-Identifier: Apache-2.0
// Authenticates users by JWT.
import type { Ports } from '#base/port/ports'
import { RateLimitedLog } from '#base/rate-limited-log'
import { DEFAULT_TENANT_NAME } from '#base/tenant-name'
import { isJsonObject } from '#base/text/json'
import { userNameOf } from '#base/text/saslprep'
import {
  type ClaimRequirements,
  claimAt,
  expiryOf,
  hasUnverifiedEmail,
  isSignedByAny,
  namesAt,
  type Token,
  TokenReader,
  validateClaims,
} from '#base/token/token'
import type { TokenKeys } from '#base/token/token-keys'
import type { Credentials, Verdict } from '../authenticator.ts'
import type { ExternalAccount } from '../user-table.ts'
import {
  findPermissions,
  KEYS_EXPECTED,
  parsePermissions,
  type SourcePermissions,
  type UserSource,
  unknownClaimKey,
} from './user-source.ts'

export interface TokenSettings extends ClaimRequirements {
  readonly name: string
  readonly algorithms: readonly string[]
  readonly issuer: string | undefined
  readonly userClaim: string
  readonly rightsClaim: string | undefined
  readonly rightsRequired: boolean | undefined
  readonly groupsClaim: string | undefined
  readonly tenantClaim?: string | undefined
  /** What `tenantClaim` may name. */
  readonly tenants?: readonly string[] | undefined
}

/** The tenant that a token names under `tenantClaim`; undefined unless it is among `tenants`. */
export function tenantOfToken(claims: Token['claims'], tenantClaim: string, tenants: readonly string[] = []): string | undefined {
  const named = claimAt(claims, tenantClaim)
  return tenants.find((tenant) => tenant === (named === undefined ? DEFAULT_TENANT_NAME : named))
}

/** Creates the account of a user whom a source has authenticated. */
export type AccountFactory = (
  userName: string,
  permissions: SourcePermissions,
  token?: Pick<ExternalAccount, 'expiresAtMs' | 'groups'>,
) => Extract<Verdict, { kind: 'accepted' }>

const NAME_CHARACTERS_MAX = 1024
const OTHER_ISSUER = 'a token is ignored: its iss claim and the configured issuer differ by a trailing slash'
const LOG_INTERVAL_MS = 600_000
const NO_PERMISSIONS: SourcePermissions = Object.freeze({ superuser: false, rules: [] })

export class TokenSource implements UserSource {
  readonly #settings: TokenSettings
  readonly #reader = new TokenReader()
  readonly #keys: TokenKeys
  readonly #clock: Ports['clock']
  readonly #issuerLog: RateLimitedLog
  readonly #accept: AccountFactory

  constructor(settings: TokenSettings, keys: TokenKeys, ports: Pick<Ports, 'clock' | 'logger'>, accept: AccountFactory) {
    this.#settings = settings
    this.#keys = keys
    this.#clock = ports.clock
    this.#issuerLog = new RateLimitedLog(ports, 'warn', OTHER_ISSUER, LOG_INTERVAL_MS)
    this.#accept = accept
  }

  async check({ password }: Credentials): Promise<Verdict> {
    const { userClaim, groupsClaim, leewayMs } = this.#settings
    const token = await this.#reader.read(password)
    if (token === undefined || !this.#isOfIssuer(token)) return { kind: 'unknown' }
    if (!(await this.#isSigned(token))) return distrusted('is not signed by a key of its issuer')
    const error = this.#validate(token)
    if (error !== undefined) return distrusted(error)
    const userName = claimAt(token.claims, userClaim)
    if (typeof userName !== 'string' || userName === '' || userName.length > NAME_CHARACTERS_MAX) {
      return distrusted(`has no user name as its claim ${userClaim}`)
    }
    if ([userClaim, groupsClaim].includes('email') && hasUnverifiedEmail(token.claims)) return distrusted('has an unverified email address')
    const permissions = this.#permissionsOf(token)
    if (typeof permissions === 'string') return distrusted(permissions)
    const groups = groupsClaim === undefined ? undefined : namesAt(token.claims, groupsClaim)
    // Ignoring a malformed claim would exempt the client from the deny rules of its groups.
    if (groupsClaim !== undefined && groups === undefined) return distrusted(`has no list of names as its claim ${groupsClaim}`)
    const expiresAtMs = expiryOf(token.claims, leewayMs)
    return this.#accept(userNameOf(userName), permissions, { expiresAtMs, groups })
  }

  /** Another source may serve another issuer, so only a likely typo is logged. */
  #isOfIssuer({ claims: { iss } }: Token): boolean {
    const { name, issuer } = this.#settings
    if (issuer === undefined || iss === issuer) return true
    if (typeof iss === 'string' && (iss === `${issuer}/` || `${iss}/` === issuer)) this.#issuerLog.log({ source: name, issuer, iss })
    return false
  }

  /** Returns why the token is refused, if it is. */
  #validate({ claims }: Token): string | undefined {
    const { tenantClaim, tenants } = this.#settings
    if (tenantClaim !== undefined && tenantOfToken(claims, tenantClaim, tenants) === undefined) return 'is for another tenant'
    return validateClaims(claims, this.#settings, this.#clock.realtime())
  }

  /** Returns the permissions, or why the token is refused (D-1861). */
  #permissionsOf({ claims }: Token): SourcePermissions | string {
    const { rightsClaim, rightsRequired } = this.#settings
    const claim = rightsClaim === undefined ? undefined : claimAt(claims, rightsClaim)
    if (isJsonObject(claim)) {
      const unknown = unknownClaimKey(claim)
      return unknown === undefined
        ? parsePermissions(claim, true)
        : `has the unknown key "${unknown}" in its claim ${rightsClaim}: ${KEYS_EXPECTED}`
    }
    if (claim === undefined && rightsRequired === false) return NO_PERMISSIONS
    const found = findPermissions(claims)
    if (found !== undefined) return `has permissions at ${found}, but rights_claim is ${rightsClaim ?? 'not set'}`
    if (rightsClaim === undefined && rightsRequired === undefined) return NO_PERMISSIONS
    return `has no rights as its claim ${rightsClaim ?? '(rights_claim is not set)'}`
  }

  close(): void {
    this.#keys.close()
  }

  async #isSigned(token: Token): Promise<boolean> {
    return this.#settings.algorithms.includes(token.algorithm) && (await isSignedByAny(token, await this.#keys.find(token.keyId)))
  }
}

const distrusted = (why: string): Verdict => ({ kind: 'distrusted', why })
