// SPDX-License-Identifier: Apache-2.0
// Strings of up to 255 bytes with a length prefix. Property values and table keys need not be UTF-8, and must survive re-encoding. In such
// a string, each byte above 0x7f is represented by a lone surrogate, which decoded UTF-8 never contains.
import type { ByteReader } from '#base/binary/byte-reader'
import type { ByteWriter } from '#base/binary/byte-writer'
import { decodeUtf8 } from '#base/text/utf8'
import { AmqpError } from './amqp-error.ts'

export const SHORT_STRING_BYTES_MAX = 255

const ESCAPE_BASE = 0xdc00
const ESCAPED_BYTE = /[\udc80-\udcff]/u

/** False for a decoded short string whose bytes were not UTF-8. */
export const isUtf8 = (text: string): boolean => !ESCAPED_BYTE.test(text)

export const shortStringBytes = (text: string): Buffer => Buffer.from(text, isUtf8(text) ? 'utf8' : 'latin1')

export function shortStringOf(bytes: Buffer): string {
  return decodeUtf8(bytes) ?? String.fromCharCode(...Array.from(bytes, (byte) => (byte < 0x80 ? byte : ESCAPE_BASE + byte)))
}

export const readShortString = (reader: ByteReader): string => shortStringOf(reader.bytes(reader.uint8()))

export function writeShortString(writer: ByteWriter, text: string): void {
  const bytes = shortStringBytes(text)
  if (bytes.length > SHORT_STRING_BYTES_MAX)
    throw new AmqpError('PRECONDITION_FAILED', `'${text.slice(0, 32)}...' is longer than ${SHORT_STRING_BYTES_MAX} bytes`)
  writer.uint8(bytes.length).bytes(bytes)
}

/** Decodes a short string that usually repeats from one message to the next, without allocating it again. */
export class RepeatedString {
  #text = ''

  /** `at` is the offset of the length prefix. The caller has checked the bounds. */
  read(bytes: Buffer, at: number): string {
    const length = bytes[at] as number
    const text = this.#text
    let isSame = length === text.length
    for (let index = 0; isSame && index < length; index++) {
      const byte = bytes[at + 1 + index] as number
      isSame = byte < 0x80 && byte === text.charCodeAt(index)
    }
    if (!isSame) this.#text = shortStringOf(bytes.subarray(at + 1, at + 1 + length))
    return this.#text
  }
}
