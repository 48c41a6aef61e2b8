// SPDX-License-Identifier: Apache-2.0
// The key exchange that delivers the cluster secret to a new node. A join token carries a key derived from the secret by HMAC, so
// members need not store it and it reveals nothing about the secret. That key authenticates an ephemeral X25519 exchange, which keeps
// the response confidential even if the token leaks later.
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  type KeyObject,
} from 'node:crypto'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseJsonObject } from '#base/text/json'
import { macEquals } from './handshake-mac.ts'

/** The public identity of a token. */
export interface TokenName {
  readonly id: string
  readonly endsMs: number
}

/** A 32-byte public key after a 12-byte SPKI header. */
const POINT_BYTES = 44
const MAC_BYTES = 32
const NONCE_BYTES = 12
const TAG_BYTES = 16
/** A fixed nonce is safe because each key encrypts only one response. */
const NONCE = Buffer.alloc(NONCE_BYTES)

export const tokenKey = (secret: string, { id, endsMs }: TokenName): Buffer =>
  mac(Buffer.from(secret), 'token', Buffer.from(`${id}\n${endsMs}`))

/** The new node's side: builds the request and decrypts the response. */
export class JoinExchange {
  readonly #key: Buffer
  readonly #private: KeyObject
  /** The request: public key, MAC, token identity. */
  readonly bytes: Buffer
  readonly #point: Buffer

  constructor({ id, endsMs, key }: TokenName & { readonly key: Buffer }) {
    const { point, privateKey } = generatePair()
    const name = Buffer.from(JSON.stringify({ id, endsMs }))
    this.#key = key
    this.#private = privateKey
    this.#point = point
    this.bytes = Buffer.concat([point, mac(key, 'question', point, name), name])
  }

  /** Decrypts the secret. Throws `refusedByPeer` if the response is not from a member. */
  open(encryptSecret: Buffer): string {
    const point = encryptSecret.subarray(0, POINT_BYTES)
    const tag = encryptSecret.subarray(POINT_BYTES, POINT_BYTES + TAG_BYTES)
    try {
      const cipher = createDecipheriv('aes-256-gcm', responseKey(this.#key, this.#private, point, this.#point, point), NONCE)
      cipher.setAuthTag(tag)
      return Buffer.concat([cipher.update(encryptSecret.subarray(POINT_BYTES + TAG_BYTES)), cipher.final()]).toString()
    } catch (cause) {
      throw new PlatformError(ERROR_CODES.refusedByPeer, 'the responding node does not have the secret of the cluster', { cause })
    }
  }
}

export interface VerifiedJoinRequest extends TokenName {
  /** The requester's public key, which stays the same across retries. */
  readonly by: string
  /** Encrypts the secret for the requester. */
  encryptSecret(): Buffer
}

/** Returns undefined unless the request is authenticated by a valid token key. */
export function verifyJoinRequest(secret: string, request: Buffer): VerifiedJoinRequest | undefined {
  const [point, seal] = [request.subarray(0, POINT_BYTES), request.subarray(POINT_BYTES, POINT_BYTES + MAC_BYTES)]
  const text = request.subarray(POINT_BYTES + MAC_BYTES)
  const name = readName(text)
  if (name === undefined) return undefined
  const key = tokenKey(secret, name)
  if (!macEquals(mac(key, 'question', point, text), seal)) return undefined
  return {
    ...name,
    by: point.toString('base64url'),
    encryptSecret: () => {
      const own = generatePair()
      const cipher = createCipheriv('aes-256-gcm', responseKey(key, own.privateKey, point, point, own.point), NONCE)
      const sealed = Buffer.concat([cipher.update(secret), cipher.final()])
      return Buffer.concat([own.point, cipher.getAuthTag(), sealed])
    },
  }
}

function readName(text: Buffer): TokenName | undefined {
  const { id, endsMs } = parseJsonObject(text) ?? {}
  return typeof id === 'string' && typeof endsMs === 'number' ? { id, endsMs } : undefined
}

function generatePair(): { readonly point: Buffer; readonly privateKey: KeyObject } {
  const { publicKey, privateKey } = generateKeyPairSync('x25519')
  return { point: publicKey.export({ type: 'spki', format: 'der' }), privateKey }
}

function responseKey(key: Buffer, own: KeyObject, other: Buffer, clientKey: Buffer, serverKey: Buffer): Buffer {
  const publicKey = createPublicKey({ key: other, type: 'spki', format: 'der' })
  return mac(key, 'answer', diffieHellman({ privateKey: own, publicKey }), clientKey, serverKey)
}

/** Concatenation is unambiguous because every part but the last has a fixed length. */
const mac = (key: Buffer, purpose: string, ...parts: readonly Buffer[]): Buffer =>
  parts.reduce((sum, part) => sum.update(part), createHmac('sha256', key).update(`robustmq join ${purpose}\n`)).digest()
