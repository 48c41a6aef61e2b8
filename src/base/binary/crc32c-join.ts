// SPDX-License-Identifier: Apache-2.0
// Combines the CRC-32Cs of adjacent ranges without rereading their bytes.
//
// A CRC is a remainder of polynomials over GF(2), with the coefficient of x^0 in the highest bit. Appending n bytes multiplies the CRC of what is before them by x^8n.
import { POLYNOMIAL } from './crc32c.ts'

const X_TO_THE_8 = 0x0080_0000
/** For each bit of a length in bytes: x^(8 * 2^bit). */
const POWERS = buildPowers()

/** Equals `crc32c(second, firstCrc)` for bytes `second` of this CRC and length. */
export function joinCrc32c(firstCrc: number, secondCrc: number, secondLength: number): number {
  let crc = firstCrc | 0
  for (let rest = secondLength, bit = 0; rest !== 0; rest >>>= 1, bit++) if (rest & 1) crc = multiply(crc, POWERS[bit] as number)
  return (crc ^ secondCrc) >>> 0
}

function multiply(left: number, right: number): number {
  let product = 0
  let shifted = right
  for (let rest = left; rest !== 0; rest <<= 1) {
    product ^= shifted & (rest >> 31)
    shifted = (shifted >>> 1) ^ (POLYNOMIAL & -(shifted & 1))
  }
  return product
}

function buildPowers(): Int32Array {
  const powers = new Int32Array(32)
  for (let bit = 0, power = X_TO_THE_8; bit < powers.length; bit++, power = multiply(power, power)) powers[bit] = power
  return powers
}
