// SPDX-License-Identifier: Apache-2.0
// Decodes the primitives of a Kafka request. Every length is checked against the remaining bytes.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

/** Limit on a request's total array elements. Each becomes an object many times its wire size, plus one in the response. */
export const ELEMENTS_MAX = 100_000
/** Element limit for requests that modify topics. */
export const CHANGES_MAX = 10_000
/** All strings of a request. Enough for ELEMENTS_MAX topic names of maximum length. */
const STRING_BYTES_MAX = 32 * 1024 * 1024
/** V8 hashes strings of this size by their length alone, so a Map of many of them takes quadratic time. No valid name is that long. */
const LONG_STRINGS = { bytes: 16 * 1024, countMax: 64 } as const

/** Methods throw invalid for malformed input and tooLarge past a limit. */
export class WireReader {
  readonly #bytes: Buffer
  #at: number
  #elements = 0
  #stringBytes = 0
  #longStrings = 0
  elementsMax = ELEMENTS_MAX
  version = 0
  /** Lengths are variable integers, and structures end with tagged fields. */
  isFlexible = false

  constructor(bytes: Buffer, at = 0) {
    this.#bytes = bytes
    this.#at = at
  }

  /** The length of the whole message, in bytes. */
  get size(): number {
    return this.#bytes.length
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length
  }

  /** Array elements read so far. */
  get elements(): number {
    return this.#elements
  }

  int8(): number {
    return this.#bytes.readInt8(this.#take(1))
  }

  int16(): number {
    return this.#bytes.readInt16BE(this.#take(2))
  }

  int32(): number {
    return this.#bytes.readInt32BE(this.#take(4))
  }

  /** Exact up to 2^53. Clients send larger ones only to say "no limit". */
  int64(): number {
    const at = this.#take(8)
    return this.#bytes.readInt32BE(at) * 0x1_0000_0000 + this.#bytes.readUInt32BE(at + 4)
  }

  float64(): number {
    return this.#bytes.readDoubleBE(this.#take(8))
  }

  /** As 32 hexadecimal digits. */
  uuid(): string {
    const at = this.#take(16)
    return this.#bytes.toString('hex', at, at + 16)
  }

  string(): string | null {
    const length = this.isFlexible ? this.#varint() - 1 : this.int16()
    if (length < 0) return null
    if (length > 0x7fff) throw malformed('a string is longer than 32,767 bytes')
    const at = this.#take(length)
    this.#stringBytes += length
    if (this.#stringBytes > STRING_BYTES_MAX)
      throw new PlatformError(ERROR_CODES.tooLarge, `the strings of a request exceed ${STRING_BYTES_MAX} bytes`)
    if (length >= LONG_STRINGS.bytes && ++this.#longStrings > LONG_STRINGS.countMax)
      throw new PlatformError(
        ERROR_CODES.tooLarge,
        `a request has more than ${LONG_STRINGS.countMax} strings of ${LONG_STRINGS.bytes} bytes or more`,
      )
    return this.#bytes.toString('utf8', at, at + length)
  }

  /** Returns a view of the request buffer; copy it to retain it. */
  bytes(): Buffer | null {
    const length = this.#length()
    if (length < 0) return null
    const at = this.#take(length)
    return this.#bytes.subarray(at, at + length)
  }

  /** Reads an array length; negative for null. */
  count(): number {
    const count = this.#length()
    if (count > this.#bytes.length - this.#at) throw malformed('an array has more elements than the request has bytes')
    if (count > 0) this.#spend(count)
    return count
  }

  /** Skips a structure's tagged fields, passing each to `visit`. None that clients send affects a response. */
  skipTags(visit?: (tag: number, value: Buffer) => void): void {
    if (!this.isFlexible) return
    const count = this.#varint()
    this.#spend(count)
    for (let left = count; left > 0; left--) {
      const tag = this.#varint()
      const start = this.#take(this.#varint())
      visit?.(tag, this.#bytes.subarray(start, this.#at))
    }
  }

  #spend(elements: number): void {
    this.#elements += elements
    if (this.#elements > this.elementsMax)
      throw new PlatformError(ERROR_CODES.tooLarge, `a request names more than ${this.elementsMax} things`)
  }

  #length(): number {
    return this.isFlexible ? this.#varint() - 1 : this.int32()
  }

  #varint(): number {
    let value = 0
    for (let factor = 1; factor <= 2 ** 28; factor *= 128) {
      const byte = this.#bytes[this.#take(1)] as number
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
    throw malformed('a length has more than five bytes')
  }

  #take(length: number): number {
    const at = this.#at
    if (length > this.#bytes.length - at) throw malformed('it ends in the middle of a value')
    this.#at = at + length
    return at
  }
}

export const malformed = (why: string): PlatformError => new PlatformError(ERROR_CODES.invalid, `a request is malformed: ${why}`)
