// SPDX-License-Identifier: Apache-2.0
// The one message that a client sends in SASL PLAIN (RFC 4616) and OAUTHBEARER (RFC 7628).
//
//   plain  := [on behalf of] NUL user name NUL password
//   bearer := ('n' | 'y') ',' ['a=' on behalf of] ',' 0x01 *(key '=' value 0x01) 0x01          one key is 'auth', with 'Bearer ' and the token

import { looksLikeToken } from '#base/token/token'
import { parseClientFirst } from '../security/scram/scram-message.ts'
import type { Claim } from '../security/tenant-claims.ts'

export interface Secret {
  /** Empty when the secret says who the client is. */
  readonly userName: string
  readonly password: Buffer
  /** The user for whom the client wants to act; empty for itself. */
  readonly onBehalfOf: string
}

const NO_CLAIM: Claim = Object.freeze({ userName: '' })

/** A token has no user name, so the user for whom it acts may name the tenant. */
export const claimOfSecret = ({ userName, password, onBehalfOf }: Secret): Claim => ({ userName: userName || onBehalfOf, password })

/** Who the first message of a mechanism says that the client is. MQTT clients may send a bare token with OAUTHBEARER. */
export function claimOfMessage(mechanism: string, message: Buffer): Claim {
  if (mechanism.startsWith('SCRAM-')) {
    const first = parseClientFirst(message)
    return 'flaw' in first ? NO_CLAIM : { userName: first.userName }
  }
  if (looksLikeToken(message) && mechanism === 'OAUTHBEARER') return { userName: '', password: message }
  const secret = mechanism === 'PLAIN' ? readPlain(message) : readBearer(message)
  return secret === undefined ? NO_CLAIM : claimOfSecret(secret)
}

/** Undefined when the message does not follow the grammar. */
export function readPlain(message: Buffer): Secret | undefined {
  const first = message.indexOf(0)
  const second = message.indexOf(0, first + 1)
  if (first < 0 || second < 0) return undefined
  const password = Buffer.from(message.subarray(second + 1))
  return { onBehalfOf: message.toString('utf8', 0, first), userName: message.toString('utf8', first + 1, second), password }
}

/** Undefined when the message does not follow the grammar. */
export function readBearer(message: Buffer): Secret | undefined {
  const [header = '', ...pairs] = message.toString('utf8').split('\u0001')
  const named = /^[ny],(?:a=([^,]*))?,$/.exec(header)
  const token = /^auth=bearer +(\S+)$/i.exec(pairs.find((pair) => pair.startsWith('auth=')) ?? '')?.[1]
  if (named === null || token === undefined) return undefined
  return { onBehalfOf: (named[1] ?? '').replaceAll('=2C', ',').replaceAll('=3D', '='), userName: '', password: Buffer.from(token) }
}
