// SPDX-License-Identifier: Apache-2.0
// One pass over JSON text before it is parsed: estimates the work of parsing, and finds the numbers that a double would change. Does not validate.
import { ExactNumber } from './value.ts'

export const DEPTH_MAX = 256
/** A value costs about 1 step, its key 1.5, and a number that is not short and plain 2 more. */
export const PARSE_STEPS_MAX = 600_000
/** V8 interns each distinct key and makes a hidden class or a dictionary entry for it. */
const NEW_KEY_STEPS = 12
/** Keys are not tracked before this many steps, which spares ordinary messages the cost. */
const UNTRACKED_STEPS = 2000

const NUMBER = /[-+.\deE]+/y
/** Common numbers that a double certainly writes back unchanged: at most 15 digits, no trailing zero in the fraction, no exponent. */
const PLAIN_NUMBER = /(?:0|-?[1-9]\d{0,14}|-?\d{1,9}\.\d{0,5}[1-9])(?![-+.\deE])/y
/** A double never writes a trailing zero in the fraction. */
const PADDED_FRACTION = /\.\d*0$/
const FILLER = /[^"[\]{},:\d-]*/y
const QUOTE = 0x22
const BACKSLASH = 0x5c
/** Up to this length, a loop finds the end of a string sooner than a regular expression. */
const SHORT_STRING = 32
/** The repetition is bounded because each one takes space on the backtracking stack. */
const STRING_PART = /[^"\\]*(?:\\[\s\S][^"\\]*){0,1000}/y

export function parseNumber(text: string): number | ExactNumber {
  if (PADDED_FRACTION.test(text)) return new ExactNumber(text)
  const number = Number(text)
  return Math.abs(number) <= Number.MAX_SAFE_INTEGER && String(number) === text ? number : new ExactNumber(text)
}

export class JsonScan {
  readonly exactNumbers: ExactNumber[] = []
  /** Where each of `exactNumbers` begins. */
  readonly offsets: number[] = []
  /** Names the limit at which the scan stopped. */
  readonly exceeded: string | undefined
  steps = 0
  readonly #text: string
  #depth = 0
  #lastString = 0
  #keys: Set<string> | undefined

  /** `text` has no leading whitespace. Stops at the end of the first value, where a parser rejects any more. */
  constructor(text: string, stepsMax = PARSE_STEPS_MAX) {
    this.#text = text
    let at = 0
    do at = this.#token(at)
    while (at < text.length && this.#depth > 0 && this.#depth <= DEPTH_MAX && this.steps <= stepsMax)
    if (this.#depth > DEPTH_MAX) this.exceeded = `nested more than ${DEPTH_MAX} levels deep`
    else if (this.steps > stepsMax) this.exceeded = `too many values for the limit of ${stepsMax} parsing steps`
  }

  /** Returns the end of the token. */
  #token(at: number): number {
    const character = this.#text.charAt(at)
    switch (character) {
      case '"':
        return this.#string(at + 1)
      case '[':
      case '{':
        this.#depth++
        this.steps++
        return at + 1
      case ']':
      case '}':
        this.#depth--
        return at + 1
      case ',':
        this.steps += 0.5
        return at + 1
      case ':':
        this.#chargeKey(at)
        return at + 1
      default:
        return character === '-' || (character >= '0' && character <= '9') ? this.#number(at) : this.#endOf(FILLER, at)
    }
  }

  #chargeKey(colon: number): void {
    if (++this.steps < UNTRACKED_STEPS) return
    this.#keys ??= new Set()
    const { size } = this.#keys
    if (this.#keys.add(this.#text.slice(this.#lastString, colon)).size > size) this.steps += NEW_KEY_STEPS
    this.#lastString = colon
  }

  #string(from: number): number {
    this.#lastString = from
    this.steps += 0.5
    let at = from
    for (const end = Math.min(from + SHORT_STRING, this.#text.length); at < end; at++) {
      const code = this.#text.charCodeAt(at)
      if (code === QUOTE) return at + 1
      if (code === BACKSLASH) break
    }
    do at = this.#endOf(STRING_PART, at)
    while (this.#text[at] === '\\' && at + 1 < this.#text.length)
    return at + 1
  }

  #number(from: number): number {
    this.steps += 0.5
    const plainEnd = this.#endOf(PLAIN_NUMBER, from)
    if (plainEnd > from) return plainEnd
    this.steps += 2
    const end = this.#endOf(NUMBER, from)
    const number = parseNumber(this.#text.slice(from, end))
    if (typeof number !== 'number') {
      this.exactNumbers.push(number)
      this.offsets.push(from)
    }
    return end
  }

  #endOf(pattern: RegExp, from: number): number {
    pattern.lastIndex = from
    return pattern.test(this.#text) ? pattern.lastIndex : from
  }
}
