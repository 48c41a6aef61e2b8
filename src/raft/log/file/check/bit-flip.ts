// SPDX-License-Identifier: Apache-2.0
// Detects whether a single flipped bit explains a checksum mismatch.
//
// A torn write and a bit flip both cause a mismatch, but only a torn write may be truncated. CRC is linear: flipping one bit changes
// the checksum by a value that depends only on the bit's distance from the end, so n bits can be tested with n shifts. A torn range of
// n bits is mistaken for a flip with probability n / 2^32, which errs towards refusing to start rather than losing data. If the lost
// range was all zeros except one bit, the caller decides by that bit's position.

/** Castagnoli's polynomial, bits reversed, as in #base/binary/crc32c. */
const POLYNOMIAL = 0x82f63b78

/** Whether flipping one bit of `length` bytes, or of the stored checksum itself, makes the checksum right. Both checksums are CRC-32C. */
export const isSingleBitFlip = (computed: number, stored: number, length: number): boolean =>
  flippedByte(computed, stored, length) !== undefined

/** The offset of the flipped byte, or `length` if the flip is in the checksum. Undefined if no single bit explains the mismatch. */
export function flippedByte(computed: number, stored: number, length: number): number | undefined {
  const difference = (computed ^ stored) | 0
  if (difference === 0) return undefined
  if ((difference & (difference - 1)) === 0) return length
  let change = POLYNOMIAL | 0
  for (let bits = length * 8; bits > 0; bits--) {
    if (change === difference) return (bits - 1) >> 3
    change = (change >>> 1) ^ (change & 1 ? POLYNOMIAL : 0)
  }
  return undefined
}
