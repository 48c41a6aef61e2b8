// SPDX-License-Identifier: Apache-2.0
// Unsigned LEB128 encoding of non-negative safe integers.
import { assert } from '../assert.ts'

export const SEVEN_BITS = 0x80

export function varintBytes(value: number): number {
  assert(Number.isSafeInteger(value) && value >= 0, 'a varint is a safe, non-negative integer')
  let bytes = 1
  for (let rest = value; rest >= SEVEN_BITS; rest = Math.floor(rest / SEVEN_BITS)) bytes++
  return bytes
}

/** Returns where the next byte goes. */
export function writeVarint(into: Buffer, value: number, at: number): number {
  let rest = value
  let next = at
  for (; rest >= SEVEN_BITS; rest = Math.floor(rest / SEVEN_BITS)) into[next++] = (rest % SEVEN_BITS) | SEVEN_BITS
  into[next++] = rest
  return next
}

/** Maps signed to unsigned integers so that small magnitudes stay short: 0, -1, 1, -2 become 0, 1, 2, 3. */
export const zigzag = (value: number): number => (value < 0 ? -2 * value - 1 : 2 * value)
export const unzigzag = (value: number): number => (value % 2 === 1 ? -(value + 1) / 2 : value / 2)
