// SPDX-License-Identifier: Apache-2.0
// The output buffer of the Snappy, LZ4 and Zstandard decoders. It grows with the bytes written, never with a size that the input
// declares.

import { LARGE, type Pause } from '../async/slicer.ts'
import { PlatformError } from '../error.ts'
import { ERROR_CODES } from '../error-code.ts'

/** Shorter runs are copied faster by a loop than by a call into native code. */
const LOOPED_BYTES_MAX = 64
const WORD_BYTES = 4
/** `copyWords` may read and write this far beyond its run. */
const OVERRUN_BYTES = 2 * WORD_BYTES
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
  #words: DataView
  /** The source of the latest literal. */
  #source: Uint8Array
  #sourceWords: DataView
  #at = 0
  #pauseAt = SLICE_BYTES
  #windowStart = 0
  /** Decoders also verify checksums, declared sizes and windows, as the reference libraries do. */
  readonly isStrict: boolean

  constructor(expectedBytes: number, bytesMax: number, isStrict = false) {
    this.isStrict = isStrict
    this.#bytesMax = bytesMax
    this.#bytes = Buffer.allocUnsafe(Math.min(bytesMax, Math.max(FIRST_BYTES_MIN, expectedBytes)))
    this.#words = wordsOf(this.#bytes)
    this.#source = this.#bytes
    this.#sourceWords = this.#words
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
    const at = this.#at
    if (source !== this.#source) {
      this.#source = source
      this.#sourceWords = wordsOf(source)
    }
    if (this.#fitsWords(length) && start + length + OVERRUN_BYTES <= source.length)
      copyWords(this.#sourceWords, start, this.#words, at, length)
    else this.#reserve(length).set(source.subarray(start, start + length), at)
    this.#at = at + length
  }

  /** Appends a back-reference, which may overlap its own output. Throws invalid. */
  repeat(distance: number, length: number): void {
    if (distance <= 0 || distance > this.#at - this.#windowStart) throw undecodable('a back-reference is out of range')
    const at = this.#at
    if (distance >= WORD_BYTES && this.#fitsWords(length)) copyWords(this.#words, at - distance, this.#words, at, length)
    else repeatBytes(this.#reserve(length), at - distance, at, at + length)
    this.#at = at + length
  }

  fill(byte: number, length: number): void {
    this.#reserve(length).fill(byte, this.#at, this.#at + length)
    this.#at += length
  }

  finish(): Buffer {
    return this.#bytes.subarray(0, this.#at)
  }

  #fitsWords(length: number): boolean {
    return length <= LOOPED_BYTES_MAX && this.#at + length + OVERRUN_BYTES <= this.#bytes.length
  }

  #reserve(length: number): Buffer {
    const needed = this.#at + length
    if (needed <= this.#bytes.length) return this.#bytes
    if (needed > this.#bytesMax)
      throw new PlatformError(ERROR_CODES.tooLarge, `the decompressed content has more than ${this.#bytesMax} bytes`)
    const larger = Buffer.allocUnsafe(Math.min(this.#bytesMax, Math.max(needed, 2 * this.#bytes.length)))
    this.#bytes.copy(larger, 0, 0, this.#at)
    this.#bytes = larger
    this.#words = wordsOf(larger)
    return larger
  }
}

const wordsOf = ({ buffer, byteOffset, length }: Uint8Array): DataView => new DataView(buffer, byteOffset, length)

/** Most runs take one step, which spares the CPU a mispredicted loop exit. */
function copyWords(source: DataView, from: number, target: DataView, to: number, length: number): void {
  let done = 0
  do {
    target.setInt32(to + done, source.getInt32(from + done, true), true)
    target.setInt32(to + done + WORD_BYTES, source.getInt32(from + done + WORD_BYTES, true), true)
    done += OVERRUN_BYTES
  } while (done < length)
}

function repeatBytes(bytes: Buffer, from: number, start: number, end: number): void {
  if (end - start <= LOOPED_BYTES_MAX) for (let at = start; at < end; at++) bytes[at] = bytes[from + at - start] as number
  else for (let at = start; at < end; at += at - from) bytes.copyWithin(at, from, Math.min(at, from + end - at))
}

export const undecodable = (why: string): PlatformError => new PlatformError(ERROR_CODES.invalid, `compressed content is malformed: ${why}`)

/** Throws invalid unless `length` bytes from `at` on lie before `end`. */
export function requireBytes(at: number, length: number, end: number): void {
  if (at + length > end) throw undecodable('it ends too early')
}
