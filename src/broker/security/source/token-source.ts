// SPDX-License-Identifier: Apache-2.0
// Authenticates users by JWT.
import { isJsonObject } from '#base/text/json'
import { userNameOf } from '#base/text/saslprep'
import type { Credentials, Verdict } from '../authenticator.ts'
import { type ClaimRequirements, expiryOf, type Token, TokenReader, validateClaims } from './token.ts'
import type { TokenKeys } from './token-keys.ts'
import { KEYS_EXPECTED, parsePermissions, type SourcePermissions, type UserSource, unknownClaimKey } from './user-source.ts'

export interface TokenSettings extends ClaimRequirements {
  readonly algorithms: readonly string[]
  readonly issuer: string | undefined
  readonly userClaim: string
  readonly rightsClaim: string | undefined
}

/** Creates the account of a user whom a source has authenticated. */
export type AccountFactory = (
  userName: string,
  permissions: SourcePermissions,
  expiresAtMs?: number,
) => Extract<Verdict, { kind: 'accepted' }>

const NAME_CHARACTERS_MAX = 1024
const NO_PERMISSIONS: SourcePermissions = Object.freeze({ superuser: false, rules: [] })

export class TokenSource implements UserSource {
  readonly #settings: TokenSettings
  readonly #reader = new TokenReader()
  readonly #keys: TokenKeys
  readonly #nowMs: () => number
  readonly #accept: AccountFactory

  /** `nowMs`: since 1970. */
  constructor(settings: TokenSettings, keys: TokenKeys, nowMs: () => number, accept: AccountFactory) {
    this.#settings = settings
    this.#keys = keys
    this.#nowMs = nowMs
    this.#accept = accept
  }

  async check({ password }: Credentials): Promise<Verdict> {
    const { issuer, userClaim, rightsClaim, leewayMs } = this.#settings
    const token = await this.#reader.read(password)
    if (token === undefined || (issuer !== undefined && token.claims['iss'] !== issuer)) return { kind: 'unknown' }
    if (!(await this.#isSigned(token))) return distrusted('is not signed by a key of its issuer')
    const error = validateClaims(token.claims, this.#settings, this.#nowMs())
    if (error !== undefined) return distrusted(error)
    const userName = token.claims[userClaim]
    if (typeof userName !== 'string' || userName === '' || userName.length > NAME_CHARACTERS_MAX) {
      return distrusted(`has no user name as its claim ${userClaim}`)
    }
    const permissions = rightsClaim === undefined ? undefined : token.claims[rightsClaim]
    if (permissions !== undefined && !isJsonObject(permissions)) return distrusted(`has no rights as its claim ${rightsClaim}`)
    const unknown = permissions && unknownClaimKey(permissions)
    if (unknown !== undefined) return distrusted(`has the unknown key "${unknown}" in its claim ${rightsClaim}: ${KEYS_EXPECTED}`)
    return this.#accept(
      userNameOf(userName),
      permissions === undefined ? NO_PERMISSIONS : parsePermissions(permissions),
      expiryOf(token.claims, leewayMs),
    )
  }

  close(): void {
    this.#keys.close()
  }

  async #isSigned(token: Token): Promise<boolean> {
    if (!this.#settings.algorithms.includes(token.algorithm)) return false
    for (const key of await this.#keys.find(token.keyId)) if (await token.isSignedBy(key)) return true
    return false
  }
}

const distrusted = (why: string): Verdict => ({ kind: 'distrusted', why })
