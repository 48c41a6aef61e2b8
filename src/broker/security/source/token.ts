// SPDX-License-Identifier: Apache-2.0
// A JSON Web Token (RFC 7519) in the compact form of RFC 7515, taken apart and not yet believed.
import { parseJsonObject } from '#base/text/json'

export interface Token {
  readonly algorithm: string
  /** Which key of the issuer has signed it, if that is said. */
  readonly keyId: string | undefined
  readonly claims: Readonly<Record<string, unknown>>
  /** What is signed. */
  readonly content: Buffer
  readonly signature: Buffer
}

const TOKEN_BYTES_MAX = 16 * 1024
const COMPACT = /^([\w-]+)\.([\w-]+)\.([\w-]*)$/

/** Undefined when the password is something else. */
export function readToken(password: Buffer): Token | undefined {
  if (password.length > TOKEN_BYTES_MAX) return undefined
  const [, head = '', body = '', signature = ''] = COMPACT.exec(password.toString('latin1')) ?? []
  const header = parsePart(head)
  const claims = parsePart(body)
  // What a critical header asks for has to be understood (RFC 7515 section 4.1.11), and none is.
  if (header === undefined || claims === undefined || typeof header['alg'] !== 'string' || header['crit'] !== undefined) return undefined
  const keyId = typeof header['kid'] === 'string' ? header['kid'] : undefined
  const content = Buffer.from(`${head}.${body}`, 'latin1')
  return { algorithm: header['alg'], keyId, claims, content, signature: Buffer.from(signature, 'base64url') }
}

const parsePart = (part: string): Readonly<Record<string, unknown>> | undefined =>
  parseJsonObject(Buffer.from(part, 'base64url').toString('utf8'))

/** What a token has to say of itself. */
export interface TokenTerms {
  readonly audience: string | undefined
  readonly leewayMs: number
}

/** Why a token whose signature is right is not accepted now; undefined when it is. */
export function objectionTo(claims: Token['claims'], { audience, leewayMs }: TokenTerms, nowMs: number): string | undefined {
  const { exp, nbf, aud } = claims
  if (exp !== undefined && !isTime(exp)) return 'has no time as its claim exp'
  if (nbf !== undefined && !isTime(nbf)) return 'has no time as its claim nbf'
  if (exp !== undefined && exp * 1000 + leewayMs <= nowMs) return 'has expired'
  if (nbf !== undefined && nbf * 1000 - leewayMs > nowMs) return 'is not valid yet'
  if (audience !== undefined && ![aud].flat().includes(audience)) return 'is for another audience'
  return undefined
}

const isTime = (value: unknown): value is number => typeof value === 'number' && Number.isFinite(value)

/** In ms since 1970; Infinity for never. Of claims to which there is no objection. */
export const expiryOf = ({ exp }: Token['claims'], leewayMs: number): number =>
  typeof exp === 'number' ? exp * 1000 + leewayMs : Number.POSITIVE_INFINITY
