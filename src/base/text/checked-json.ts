// SPDX-License-Identifier: Apache-2.0
// The format of the small files in a data directory: a line of JSON, and a line with the CRC-32C of the first in hexadecimal.
import { crc32c } from '../binary/crc32c.ts'

export function encodeCheckedJson(value: object): Buffer {
  const line = JSON.stringify(value)
  return Buffer.from(`${line}\n${lineChecksum(line)}\n`)
}

/** Undefined if corrupt. Any other result was written by this or a newer version. */
export function decodeCheckedJson<Value extends object>(bytes: Buffer): Value | undefined {
  const [line = '', sum, end] = bytes.toString().split('\n')
  return sum === lineChecksum(line) && end === '' ? (JSON.parse(line) as Value) : undefined
}

export const lineChecksum = (line: string): string => crc32c(Buffer.from(line)).toString(16).padStart(8, '0')
