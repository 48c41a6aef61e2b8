// SPDX-License-Identifier: Apache-2.0
// The base of the binary validators and decoders: the read position, varints, and the first error.
import { isUtf8 } from '#base/text/utf8'
import { type Payload, type PayloadError, payloadError } from './payload.ts'
import { DEPTH_MAX } from './schema-language.ts'
import type { WorkBudget } from './work-budget.ts'

export class PayloadReader {
  readonly bytes: Buffer
  readonly end: number
  readonly budget: WorkBudget
  at: number
  /** The field path of the error, outermost first. */
  readonly place: string[] = []
  #problem = ''
  #exceedsLimit = false

  constructor({ bytes, start, end, budget }: Payload) {
    this.end = end
    this.budget = budget
    this.bytes = bytes
    this.at = start
  }

  get misfit(): PayloadError {
    const place = this.place.length === 0 ? '' : `${this.place.join('.')}: `
    return payloadError(this.#exceedsLimit ? 'limit' : 'mismatch', place + this.#problem)
  }

  fail(problem: string): false {
    if (this.#problem === '') this.#problem = problem
    return false
  }

  /** Reports an exceeded limit; the payload itself may be valid. */
  failTooDeep(): false {
    this.#exceedsLimit = true
    return this.fail(`it is nested deeper than ${DEPTH_MAX} levels`)
  }

  /** Whether the bytes from `start` to the current position are valid UTF-8. */
  isTextFrom(start: number): boolean {
    const { bytes, at: end } = this
    let ascii = start
    while (ascii < end && (bytes[ascii] as number) < 0x80) ascii++
    this.budget.spend(1 + ((ascii - start) >> 3))
    if (ascii === end) return true
    this.budget.spend(8 + ((end - ascii) >> 1))
    return isUtf8(bytes.subarray(ascii, end)) || this.fail('a string is not in UTF-8')
  }

  forward(count: number, end: number): boolean {
    if (count < 0 || count > end - this.at) return this.fail('it ends too early')
    this.at += count
    return true
  }

  /** Advances over validated bytes, and returns where they begin. */
  take(count: number): number {
    this.at += count
    return this.at - count
  }

  /** Reads a validated varint without rounding. */
  exactVarint(): bigint {
    this.budget.spend(20)
    let value = 0n
    for (let shift = 0n, byte = 0x80; byte >= 0x80; shift += 7n) {
      byte = this.bytes[this.at++] as number
      value |= BigInt(byte & 0x7f) << shift
    }
    return value
  }

  /** The lowest group comes first. NaN unless it fits 64 bits. The range check is exact; the result is rounded beyond 2^53. */
  varint(end: number): number {
    let value = 0
    let scale = 1
    while (this.at < end) {
      const byte = this.bytes[this.at++] as number
      if (scale === 2 ** 63 && byte > 1) {
        this.fail('a number has more than 64 bits')
        return Number.NaN
      }
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
      scale *= 0x80
    }
    this.fail('it ends too early')
    return Number.NaN
  }
}
