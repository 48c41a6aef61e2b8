// SPDX-License-Identifier: Apache-2.0
// The output buffer of the Snappy, LZ4 and Zstandard decoders. It grows with the bytes written, never with a size that the input
// declares.

import { LARGE, type Pause } from '../async/slicer.ts'
import { PlatformError } from '../error.ts'
import { ERROR_CODES } from '../error-code.ts'

/** Shorter runs are copied faster byte by byte than by a call into native code. */
const LOOPED_BYTES_MAX = 32
const FIRST_BYTES_MIN = 1024
/** Work between two pauses of a decoder, in bytes of output. */
export const SLICE_BYTES = 128 * 1024
/** Content above this size counts as large work. */
export const LARGE_BYTES = 2 * 1024 * 1024
/** What a frame or block counts towards a slice, even if it is empty. */
const BLOCK_COST_BYTES = 2048

/** Every method throws tooLarge when the output would exceed its limit. */
export class Output {
  readonly #bytesMax: number
  #bytes: Buffer
  #at = 0
  #pauseAt = SLICE_BYTES
  #windowStart = 0
  /** Decoders also verify checksums, declared sizes and windows, as the reference libraries do. */
  readonly isStrict: boolean

  constructor(expectedBytes: number, bytesMax: number, isStrict = false) {
    this.isStrict = isStrict
    this.#bytesMax = bytesMax
    this.#bytes = Buffer.allocUnsafe(Math.min(bytesMax, Math.max(FIRST_BYTES_MIN, expectedBytes)))
  }

  get size(): number {
    return this.#at
  }

  get isPauseDue(): boolean {
    return this.#at >= this.#pauseAt
  }

  /** Begins the next slice. The decoder yields the result. */
  pause(): Pause {
    this.#pauseAt = this.#at + SLICE_BYTES
    return this.#at > LARGE_BYTES ? LARGE : undefined
  }

  /** Called for each frame and block. An independent one may not repeat earlier output. */
  beginBlock(isIndependent: boolean): void {
    this.#pauseAt -= BLOCK_COST_BYTES
    if (isIndependent && this.isStrict) this.#windowStart = this.#at
  }

  /** Appends a literal. The caller has checked the source bounds. */
  literal(source: Uint8Array, start: number, length: number): void {
    const bytes = this.#reserve(length)
    const at = this.#at
    if (length > LOOPED_BYTES_MAX) bytes.set(source.subarray(start, start + length), at)
    else for (let done = 0; done < length; done++) bytes[at + done] = source[start + done] as number
    this.#at = at + length
  }

  /** Appends a back-reference, which may overlap its own output. Throws invalid. */
  repeat(distance: number, length: number): void {
    if (distance <= 0 || distance > this.#at - this.#windowStart) throw undecodable('a back-reference is out of range')
    const bytes = this.#reserve(length)
    const from = this.#at - distance
    const end = this.#at + length
    if (length <= LOOPED_BYTES_MAX) for (let at = this.#at; at < end; at++) bytes[at] = bytes[at - distance] as number
    else for (let at = this.#at; at < end; at += at - from) bytes.copyWithin(at, from, Math.min(at, from + end - at))
    this.#at = end
  }

  fill(byte: number, length: number): void {
    this.#reserve(length).fill(byte, this.#at, this.#at + length)
    this.#at += length
  }

  finish(): Buffer {
    return this.#bytes.subarray(0, this.#at)
  }

  #reserve(length: number): Buffer {
    const needed = this.#at + length
    if (needed <= this.#bytes.length) return this.#bytes
    if (needed > this.#bytesMax)
      throw new PlatformError(ERROR_CODES.tooLarge, `the decompressed content has more than ${this.#bytesMax} bytes`)
    const larger = Buffer.allocUnsafe(Math.min(this.#bytesMax, Math.max(needed, 2 * this.#bytes.length)))
    this.#bytes.copy(larger, 0, 0, this.#at)
    this.#bytes = larger
    return larger
  }
}

export const undecodable = (why: string): PlatformError => new PlatformError(ERROR_CODES.invalid, `compressed content is malformed: ${why}`)

/** Throws invalid unless `length` bytes from `at` on lie before `end`. */
export function requireBytes(at: number, length: number, end: number): void {
  if (at + length > end) throw undecodable('it ends too early')
}
