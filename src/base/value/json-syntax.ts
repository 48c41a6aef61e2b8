// SPDX-License-Identifier: Apache-2.0
// Validates JSON without building values, so that a document beyond the limits of parsing can still be forwarded verbatim.

const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y
/** The repetition is bounded because each one takes space on the backtracking stack. */
const STRING_PART = /(?:[ !#-[\]-\uffff]+|\\["\\/bfnrt]|\\u[\da-fA-F]{4}){1,1000}/y
const [QUOTE, COMMA, COLON, OPEN_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [0x22, 0x2c, 0x3a, 0x5b, 0x7b, 0x7d]
const DEPTH_MAX = 10_000

export const isWellFormedJson = (text: string): boolean => new SyntaxCheck(text).document()

/** Each method consumes what it is named after, and returns false when the text has something else. */
class SyntaxCheck {
  readonly #text: string
  /** The closing brackets that are due. */
  readonly #closers: number[] = []
  #at = 0

  constructor(text: string) {
    this.#text = text
  }

  document(): boolean {
    const closers = this.#closers
    while (this.#leaf()) {
      while (closers.length > 0 && this.#character(closers[closers.length - 1] as number)) closers.pop()
      if (closers.length === 0) return Number.isNaN(this.#peek())
      if (!this.#character(COMMA) || (closers[closers.length - 1] === CLOSE_OBJECT && !this.#key())) break
    }
    return false
  }

  /** Opens containers up to and including the next scalar or empty container. */
  #leaf(): boolean {
    let code = this.#peek()
    for (; code === OPEN_ARRAY || code === OPEN_OBJECT; code = this.#peek()) {
      this.#at++
      // In ASCII both closing brackets come two after their opening ones.
      if (this.#character(code + 2)) return true
      if (this.#closers.push(code + 2) > DEPTH_MAX || (code === OPEN_OBJECT && !this.#key())) return false
    }
    return code === QUOTE ? this.#string() : this.#pattern(SCALAR)
  }

  #key(): boolean {
    return this.#string() && this.#character(COLON)
  }

  #string(): boolean {
    if (!this.#character(QUOTE)) return false
    while (this.#text.charCodeAt(this.#at) !== QUOTE) if (!this.#pattern(STRING_PART)) return false
    this.#at++
    return true
  }

  #pattern(pattern: RegExp): boolean {
    pattern.lastIndex = this.#at
    if (!pattern.test(this.#text)) return false
    this.#at = pattern.lastIndex
    return true
  }

  #character(code: number): boolean {
    if (this.#peek() !== code) return false
    this.#at++
    return true
  }

  /** Skips whitespace. NaN at the end. */
  #peek(): number {
    let code = this.#text.charCodeAt(this.#at)
    while (code === 0x20 || code === 0x0a || code === 0x0d || code === 0x09) code = this.#text.charCodeAt(++this.#at)
    return code
  }
}
