// SPDX-License-Identifier: Apache-2.0
// JSON Web Tokens (RFC 7519). jose, loaded with the first token, decodes them and verifies signatures. The claims are checked here:
// by the node's clock, and without refusing an `iat` that is a string, which some issuers write (D-987).
import type { JsonWebKey } from '../port/source-client.ts'
import { isJsonObject } from '../text/json.ts'

/** An HMAC secret or a public key. jose uses each only for the algorithms of its own kind. */
export type VerifyingKey = Uint8Array | JsonWebKey

/** Decoded, and not yet verified. */
export interface Token {
  readonly algorithm: string
  readonly keyId: string | undefined
  /** The `typ` header. */
  readonly type: string | undefined
  readonly claims: Readonly<Record<string, unknown>>
  isSignedBy(key: VerifyingKey): Promise<boolean>
}

const TOKEN_BYTES_MAX = 16 * 1024

/** Tokens that may wait for their verification. It costs far less than a password hash, so a reconnecting fleet need not be told to come back. */
export const TOKEN_QUEUE_MAX = 10_000

/** A cheap guess: the header of a token begins with '{"' and a letter. */
export const looksLikeToken = (password: Buffer): boolean =>
  password.length <= TOKEN_BYTES_MAX && password.toString('latin1', 0, 3) === 'eyJ'

/** A token's claims, without any check; undefined if the password is not a token. Only for choosing who verifies it. */
export function unverifiedClaims(password: Buffer): Token['claims'] | undefined {
  if (!looksLikeToken(password)) return undefined
  try {
    const claims: unknown = JSON.parse(Buffer.from(password.toString('latin1').split('.')[1] ?? '', 'base64url').toString())
    return isJsonObject(claims) ? claims : undefined
  } catch {
    return undefined
  }
}

export class TokenReader {
  #jose: Promise<typeof import('jose')> | undefined

  /** Undefined when the password is not a token. */
  async read(password: Buffer): Promise<Token | undefined> {
    if (password.length > TOKEN_BYTES_MAX) return undefined
    this.#jose ??= import('jose')
    const { compactVerify, decodeJwt, decodeProtectedHeader } = await this.#jose
    const text = password.toString('latin1')
    try {
      const { alg, kid, typ, crit } = decodeProtectedHeader(text)
      // Critical extensions must be understood (RFC 7515 section 4.1.11), and none is.
      if (typeof alg !== 'string' || crit !== undefined) return undefined
      return {
        algorithm: alg,
        keyId: typeof kid === 'string' ? kid : undefined,
        type: typeof typ === 'string' ? typ : undefined,
        claims: decodeJwt(text),
        isSignedBy: (key) =>
          compactVerify(text, key).then(
            () => true,
            () => false,
          ),
      }
    } catch {
      return undefined
    }
  }
}

/** Whether any of the keys has signed the token. */
export async function isSignedByAny(token: Token, keys: readonly VerifyingKey[]): Promise<boolean> {
  for (const key of keys) if (await token.isSignedBy(key)) return true
  return false
}

export interface ClaimRequirements {
  /** Without one, only tokens that name no audience are accepted (RFC 7519 section 4.1.3). */
  readonly audience: string | undefined
  readonly expiryRequired: boolean
  readonly leewayMs: number
}

/** Returns why the claims are not acceptable now, or undefined if they are. */
export function validateClaims(claims: Token['claims'], requirements: ClaimRequirements, nowMs: number): string | undefined {
  const { audience, expiryRequired, leewayMs } = requirements
  const { exp, nbf, aud } = claims
  if (exp === undefined && expiryRequired) return 'has no exp claim'
  if (exp !== undefined && !isTime(exp)) return 'has no time as its claim exp'
  if (nbf !== undefined && !isTime(nbf)) return 'has no time as its claim nbf'
  if (exp !== undefined && exp * 1000 + leewayMs <= nowMs) return 'has expired'
  if (nbf !== undefined && nbf * 1000 - leewayMs > nowMs) return 'is not valid yet'
  if (audience === undefined) return aud === undefined ? undefined : 'names an audience, but its source has none: set audience'
  return [aud].flat().includes(audience) ? undefined : 'is for another audience'
}

/** Some issuers let people enter any address. A few write the flag as a string. */
export const hasUnverifiedEmail = (claims: Token['claims']): boolean => String(claims['email_verified']) === 'false'

const isTime = (value: unknown): value is number => typeof value === 'number' && Number.isFinite(value)

/** The expiry of validated claims in Unix ms; Infinity if there is none. */
export const expiryOf = ({ exp }: Token['claims'], leewayMs: number): number =>
  typeof exp === 'number' ? exp * 1000 + leewayMs : Number.POSITIVE_INFINITY

/**
 * The claim at a dotted path. Names may contain dots themselves, as URLs do, so the longest name that exists is taken at each level.
 * Undefined if the claim is absent, and null if the path runs into something other than an object.
 */
export function claimAt(claims: unknown, path: string): unknown {
  if (!isJsonObject(claims)) return null
  if (Object.hasOwn(claims, path)) return claims[path]
  for (let dot = path.lastIndexOf('.'); dot > 0; dot = path.lastIndexOf('.', dot - 1)) {
    const name = path.slice(0, dot)
    const found = Object.hasOwn(claims, name) ? claimAt(claims[name], path.slice(dot + 1)) : undefined
    if (found !== undefined) return found
  }
  return undefined
}

/** The names in a claim that is a string or a list of strings. Empty if the claim is absent, and undefined if it has another type. */
export function namesAt(claims: unknown, path: string): readonly string[] | undefined {
  const claim = claimAt(claims, path)
  const names: readonly unknown[] = claim === undefined ? [] : [claim].flat()
  return names.every((name) => typeof name === 'string') ? names : undefined
}
