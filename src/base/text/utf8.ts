// SPDX-License-Identifier: Apache-2.0
// Strict UTF-8 decoding, for bytes that must not be changed silently.

const DECODER = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Undefined when the bytes are not UTF-8. A byte order mark is kept. */
export function decodeUtf8(bytes: Buffer): string | undefined {
  try {
    return DECODER.decode(bytes)
  } catch {
    return undefined
  }
}

/** As `decodeUtf8`, for the beginning of `totalBytes` bytes. A character that was cut in two is left out. */
export function decodeUtf8Start(start: Buffer, totalBytes: number): string | undefined {
  if (start.length >= totalBytes) return decodeUtf8(start)
  const whole = start.toString().replace(/\ufffd$/, '')
  return decodeUtf8(start.subarray(0, Buffer.byteLength(whole)))
}
