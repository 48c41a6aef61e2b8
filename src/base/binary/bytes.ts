// SPDX-License-Identifier: Apache-2.0
// Big-endian integer access. Integers wider than 32 bits are u64 on disk and on the wire, and safe integers in memory.
import { assert } from '../assert.ts'

const HIGH = 0x1_0000_0000

// Unchecked accessors for the hot path, where Buffer's argument checks cost several times the access. The caller guarantees the
// bounds. Setters truncate to the field width.

export const getUint16 = (from: Buffer, at: number): number => ((from[at] as number) << 8) | (from[at + 1] as number)

export const getUint32 = (from: Buffer, at: number): number =>
  (((from[at] as number) << 24) | ((from[at + 1] as number) << 16) | ((from[at + 2] as number) << 8) | (from[at + 3] as number)) >>> 0

export function setUint16(into: Buffer, at: number, value: number): void {
  into[at] = value >>> 8
  into[at + 1] = value
}

export function setUint32(into: Buffer, at: number, value: number): void {
  const bits = value | 0
  into[at] = bits >>> 24
  into[at + 1] = bits >>> 16
  into[at + 2] = bits >>> 8
  into[at + 3] = bits
}

/** Writes a safe, non-negative integer as u64, big-endian. */
export function writeUint64(into: Buffer, value: number, at: number): void {
  assert(Number.isSafeInteger(value) && value >= 0, 'a u64 written from memory is a safe, non-negative integer')
  checkBounds(into, at)
  setUint32(into, at, value / HIGH)
  setUint32(into, at + 4, value)
}

/** Returns NaN beyond the safe integers, which valid data never contains. */
export function readUint64(from: Buffer, at: number): number {
  checkBounds(from, at)
  const value = getUint32(from, at) * HIGH + getUint32(from, at + 4)
  return Number.isSafeInteger(value) ? value : Number.NaN
}

function checkBounds(bytes: Buffer, at: number): void {
  if (!(at >= 0 && at + 8 <= bytes.length)) throw new RangeError(`a u64 at ${at} is outside of ${bytes.length} bytes`)
}

/** A key component of fixed width that sorts as the number does. */
export function uint64Bytes(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(8)
  writeUint64(bytes, value, 0)
  return bytes
}

/** The smallest key greater than `key`. */
export const keyAfter = (key: Buffer): Buffer => Buffer.concat([key, Buffer.of(0)])

/** The smallest key greater than every key that starts with `prefix`. */
export function prefixEnd(prefix: Buffer): Buffer {
  const end = Buffer.from(prefix)
  for (let at = end.length - 1; at >= 0; at--) {
    const byte = end[at] as number
    if (byte < 0xff) {
      end[at] = byte + 1
      return end.subarray(0, at + 1)
    }
  }
  throw new RangeError('a prefix of only 0xff bytes has no end')
}
