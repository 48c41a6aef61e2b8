// SPDX-License-Identifier: Apache-2.0
// The two orders in which Zstandard packs bits (RFC 8878 section 4.1).
import { undecodable } from '#base/compression/output'

/** Bits that a four-byte load yields at any alignment. */
const PEEKED_BITS_MAX = 24

/** `count` bits from bit `at` of `bytes` on, the lowest first. Bytes past the end count as zero. */
export function bitsAt(bytes: Buffer, at: number, count: number): number {
  const byte = at >>> 3
  const word = (bytes[byte] ?? 0) | ((bytes[byte + 1] ?? 0) << 8) | ((bytes[byte + 2] ?? 0) << 16) | ((bytes[byte + 3] ?? 0) << 24)
  return (word >>> (at & 7)) & ((1 << count) - 1)
}

/** Index of the highest set bit. */
export const highestBit = (value: number): number => 31 - Math.clz32(value)

/** A stream that is read from its end, where the highest bit that is set marks the beginning. Past the other end it gives zeros. */
export class BackwardBits {
  readonly #bytes: Buffer
  readonly #firstBit: number
  /** Bits not read yet; negative when more were read than there are. */
  left: number

  /** Throws invalid. */
  constructor(bytes: Buffer, start: number, end: number) {
    const last = end > start ? (bytes[end - 1] ?? 0) : 0
    if (last === 0) throw undecodable('a Zstandard bit stream has no end mark')
    this.#bytes = bytes
    this.#firstBit = 8 * start
    this.left = 8 * (end - 1 - start) + highestBit(last)
  }

  /** `count`: at most 24. */
  peek(count: number): number {
    const { left } = this
    if (left >= count) return bitsAt(this.#bytes, this.#firstBit + left - count, count)
    return left <= 0 ? 0 : bitsAt(this.#bytes, this.#firstBit, left) << (count - left)
  }

  read(count: number): number {
    if (count > PEEKED_BITS_MAX) return this.read(count - PEEKED_BITS_MAX) * 2 ** PEEKED_BITS_MAX + this.read(PEEKED_BITS_MAX)
    const value = this.peek(count)
    this.left -= count
    return value
  }
}
