// SPDX-License-Identifier: Apache-2.0
// What a server must keep to verify HMAC-SHA1 signatures without keeping the secret: SHA-1's state after the inner and after the outer
// padded key (RFC 2104, section 4). The secret cannot be derived from this signing key, but the key alone is enough to sign.
// Node.js cannot export or resume a hash's state, so the compression function is here (FIPS 180-4, section 6.1.2).
import type { Hashing } from '../port/hashing.ts'

const BLOCK_BYTES = 64
const STATE_BYTES = 20
const INITIAL_STATE = Buffer.from('67452301efcdab8998badcfe10325476c3d2e1f0', 'hex')
const ROUND_CONSTANTS = [0x5a827999, 0x6ed9eba1, 0x8f1bbcdc, 0xca62c1d6]
const PADS = [0x36, 0x5c]

export const SIGNING_KEY = /^[\da-f]{80}$/

/** In hex. */
export function signingKeyOf(hashing: Pick<Hashing, 'hash'>, secret: Buffer): string {
  const key = Buffer.concat([secret.length > BLOCK_BYTES ? hashing.hash('sha1', secret) : secret], BLOCK_BYTES)
  return PADS.map((pad) => compress(INITIAL_STATE, Buffer.from(key.map((byte) => byte ^ pad))).toString('hex')).join('')
}

/** The HMAC-SHA1 of `content` under the key's secret. */
export function signWith(signingKey: string, content: Buffer): Buffer {
  const states = Buffer.from(signingKey, 'hex')
  return finish(states.subarray(STATE_BYTES), finish(states.subarray(0, STATE_BYTES), content))
}

/** The digest of one block that gave `state`, followed by `rest`. */
function finish(state: Buffer, rest: Buffer): Buffer {
  const padded = Buffer.concat([rest, Buffer.of(0x80)], Math.ceil((rest.length + 9) / BLOCK_BYTES) * BLOCK_BYTES)
  padded.writeUIntBE(8 * (BLOCK_BYTES + rest.length), padded.length - 6, 6)
  let digest = state
  for (let at = 0; at < padded.length; at += BLOCK_BYTES) digest = compress(digest, padded.subarray(at, at + BLOCK_BYTES))
  return digest
}

function compress(state: Buffer, block: Buffer): Buffer {
  const schedule = new Int32Array(80)
  const earlier = (index: number): number => schedule[index] as number
  const word = (index: number): number => state.readInt32BE(4 * index)
  let [a, b, c, d, e] = [word(0), word(1), word(2), word(3), word(4)]
  for (let step = 0; step < schedule.length; step++) {
    schedule[step] =
      step < 16 ? block.readInt32BE(4 * step) : rotated(earlier(step - 3) ^ earlier(step - 8) ^ earlier(step - 14) ^ earlier(step - 16), 1)
    const round = Math.floor(step / 20)
    const mixed = round === 0 ? (b & c) | (~b & d) : round === 2 ? (b & c) | (b & d) | (c & d) : b ^ c ^ d
    const next = (rotated(a, 5) + mixed + e + (ROUND_CONSTANTS[round] as number) + earlier(step)) | 0
    e = d
    d = c
    c = rotated(b, 30)
    b = a
    a = next
  }
  const result = Buffer.alloc(STATE_BYTES)
  for (const [index, value] of [a, b, c, d, e].entries()) result.writeInt32BE((word(index) + value) | 0, 4 * index)
  return result
}

const rotated = (word: number, bits: number): number => (word << bits) | (word >>> (32 - bits))
