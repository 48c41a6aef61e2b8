// SPDX-License-Identifier: Apache-2.0
// Stored value format: the value, then the CRC-32C of key and value as a big-endian u32.
//
// The binding's iterators skip RocksDB's block checksums. Including the key also detects a value under the wrong key.
import { crc32c } from '#base/binary/crc32c'

const CHECKSUM_BYTES = 4

export const sealedSize = (value: Buffer): number => value.length + CHECKSUM_BYTES

export const sealValue = (key: Buffer, value: Buffer): Buffer => sealInto(Buffer.allocUnsafe(sealedSize(value)), 0, key, value)

/** Writes the value and its checksum into `target` at `at`, and returns that range. */
export function sealInto(target: Buffer, at: number, key: Buffer, value: Buffer): Buffer {
  const stored = target.subarray(at, at + sealedSize(value))
  stored.set(value)
  stored.writeUInt32BE(crc32c(value, crc32c(key)), value.length)
  return stored
}

/** A view of the value, or undefined on a checksum mismatch. */
export function unsealValue(key: Buffer, stored: Buffer): Buffer | undefined {
  const length = stored.length - CHECKSUM_BYTES
  if (length < 0 || stored.readUInt32BE(length) !== crc32c(stored, crc32c(key), 0, length)) return undefined
  return stored.subarray(0, length)
}
