// SPDX-License-Identifier: Apache-2.0
// The tokens with which an endpoint answers without keeping state: Retry (RFC 9000, section 8.1.2) and stateless reset (section 10.3).
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'

const MAC_BYTES = 16
/** A Retry token is valid in the period of its issue and in the next. */
const RETRY_PERIOD_MS = 10_000
const RESET_BYTES = { min: 21, max: 43 } as const

export class QuicTokens {
  readonly #secret: Buffer

  constructor(secret: Buffer) {
    this.#secret = secret
  }

  resetToken(id: Buffer): bigint {
    return BigInt(`0x${this.#mac('reset', id).toString('hex')}`)
  }

  /** Shorter than the packet that it answers, which rules out amplification and loops. Undefined if that is impossible. */
  resetPacket(id: Buffer, receivedBytes: number): Buffer | undefined {
    if (receivedBytes <= RESET_BYTES.min) return undefined
    const header = randomBytes(Math.min(receivedBytes - 1, RESET_BYTES.max) - MAC_BYTES)
    header[0] = 0x40 | (header.readUInt8(0) & 0x3f)
    return Buffer.concat([header, this.#mac('reset', id)])
  }

  /** Valid only from `host` and with the connection ID `id`. */
  retryToken(host: string, id: Buffer, originalId: Buffer, nowMs: number): Buffer {
    const context = `retry ${Math.floor(nowMs / RETRY_PERIOD_MS)} ${host} ${id.toString('hex')}`
    return Buffer.concat([this.#mac(context, originalId), originalId])
  }

  /** The original connection ID in a valid Retry token. */
  verifyRetry(token: Buffer, host: string, id: Buffer, nowMs: number): Buffer | undefined {
    if (token.length < MAC_BYTES) return undefined
    const originalId = token.subarray(MAC_BYTES)
    const wasIssuedAt = (timeMs: number): boolean => timingSafeEqual(token, this.retryToken(host, id, originalId, timeMs))
    return wasIssuedAt(nowMs) || wasIssuedAt(nowMs - RETRY_PERIOD_MS) ? originalId : undefined
  }

  #mac(context: string, bytes: Buffer): Buffer {
    return createHmac('sha256', this.#secret).update(`${context}\n`).update(bytes).digest().subarray(0, MAC_BYTES)
  }
}
