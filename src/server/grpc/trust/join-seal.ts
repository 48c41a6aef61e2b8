// SPDX-License-Identifier: Apache-2.0
// How the secret of the cluster gets to a new node. The join token has a key, which every member can derive from the secret: so none keeps it, and it says
// nothing of the secret. Both sides draw a pair of X25519 for the one exchange, and the key of the token vouches for both of them. So the answer can be read
// by the node that asked and by nobody else, also when the token becomes known later.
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
import { isSeal } from './seal.ts'

/** What tells one token from all others. */
export interface TokenName {
  readonly id: string
  readonly endsMs: number
}

/** The public half of a pair is 32 bytes, behind 12 that say what they are. */
const POINT_BYTES = 44
const MAC_BYTES = 32
const NONCE_BYTES = 12
const TAG_BYTES = 16
/** Each key is used for one answer. */
const NONCE = Buffer.alloc(NONCE_BYTES)

export const tokenKey = (secret: string, { id, endsMs }: TokenName): Buffer =>
  mac(Buffer.from(secret), 'token', Buffer.from(`${id}\n${endsMs}`))

/** A new node's question, and what it makes of the answer. */
export class JoinQuestion {
  readonly #key: Buffer
  readonly #private: KeyObject
  /** `point`, the seal over all, then the name of the token. */
  readonly bytes: Buffer
  readonly #point: Buffer

  constructor({ id, endsMs, key }: TokenName & { readonly key: Buffer }) {
    const { point, privateKey } = drawPair()
    const name = Buffer.from(JSON.stringify({ id, endsMs }))
    this.#key = key
    this.#private = privateKey
    this.#point = point
    this.bytes = Buffer.concat([point, mac(key, 'question', point, name), name])
  }

  /** The secret. Throws refusedByPeer when the answer is not from a member. */
  open(answer: Buffer): string {
    const point = answer.subarray(0, POINT_BYTES)
    const tag = answer.subarray(POINT_BYTES, POINT_BYTES + TAG_BYTES)
    try {
      const cipher = createDecipheriv('aes-256-gcm', answerKey(this.#key, this.#private, point, this.#point, point), NONCE)
      cipher.setAuthTag(tag)
      return Buffer.concat([cipher.update(answer.subarray(POINT_BYTES + TAG_BYTES)), cipher.final()]).toString()
    } catch (cause) {
      throw new PlatformError(ERROR_CODES.refusedByPeer, 'whoever answers does not have the secret of the cluster', { cause })
    }
  }
}

export interface AskedToken extends TokenName {
  /** Who asks: the same in each repetition of a question. */
  readonly by: string
  /** The secret, for the one who asks. */
  answer(): Buffer
}

/** What a member makes of a question. Undefined when it was not asked with the key of a token. */
export function readJoinQuestion(secret: string, question: Buffer): AskedToken | undefined {
  const [point, seal] = [question.subarray(0, POINT_BYTES), question.subarray(POINT_BYTES, POINT_BYTES + MAC_BYTES)]
  const text = question.subarray(POINT_BYTES + MAC_BYTES)
  const name = readName(text)
  if (name === undefined) return undefined
  const key = tokenKey(secret, name)
  if (!isSeal(mac(key, 'question', point, text), seal)) return undefined
  return {
    ...name,
    by: point.toString('base64url'),
    answer: () => {
      const own = drawPair()
      const cipher = createCipheriv('aes-256-gcm', answerKey(key, own.privateKey, point, point, own.point), NONCE)
      const sealed = Buffer.concat([cipher.update(secret), cipher.final()])
      return Buffer.concat([own.point, cipher.getAuthTag(), sealed])
    },
  }
}

function readName(text: Buffer): TokenName | undefined {
  const { id, endsMs } = parseJsonObject(text) ?? {}
  return typeof id === 'string' && typeof endsMs === 'number' ? { id, endsMs } : undefined
}

function drawPair(): { readonly point: Buffer; readonly privateKey: KeyObject } {
  const { publicKey, privateKey } = generateKeyPairSync('x25519')
  return { point: publicKey.export({ type: 'spki', format: 'der' }), privateKey }
}

function answerKey(key: Buffer, own: KeyObject, other: Buffer, asking: Buffer, answering: Buffer): Buffer {
  const publicKey = createPublicKey({ key: other, type: 'spki', format: 'der' })
  return mac(key, 'answer', diffieHellman({ privateKey: own, publicKey }), asking, answering)
}

/** Each part but the last has a length that follows from its kind. */
const mac = (key: Buffer, purpose: string, ...parts: readonly Buffer[]): Buffer =>
  parts.reduce((sum, part) => sum.update(part), createHmac('sha256', key).update(`robustmq join ${purpose}\n`)).digest()
