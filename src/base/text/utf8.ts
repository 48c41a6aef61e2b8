// SPDX-License-Identifier: Apache-2.0
// Strict UTF-8 validation and decoding, for bytes that must not be changed silently.
import { isUtf8 } from 'node:buffer'

export { isUtf8 }

/** Undefined when the bytes are not UTF-8. A byte order mark is kept. */
export function decodeUtf8(bytes: Buffer, start = 0, end = bytes.length): string | undefined {
  const text = bytes.toString('utf8', start, end)
  // Invalid bytes decode to U+FFFD. Without one, a second native call would double the cost of a short string.
  return !text.includes('\ufffd') || isUtf8(bytes.subarray(start, end)) ? text : undefined
}

/** As `decodeUtf8`, for the beginning of `totalBytes` bytes. A character that was cut in two is left out. */
export function decodeUtf8Start(start: Buffer, totalBytes: number): string | undefined {
  if (start.length >= totalBytes) return decodeUtf8(start)
  const whole = start.toString().replace(/\ufffd$/, '')
  return decodeUtf8(start.subarray(0, Buffer.byteLength(whole)))
}
