// SPDX-License-Identifier: Apache-2.0
// Validates large JSON (RFC 8259) and locates its top-level members without building values, so that they can be passed on byte for byte.
// The work is linear, and the event loop gets a turn between slices. The encoding of strings is left to their decoder.
import type { LoopShare } from '../async/loop-share.ts'

export const SLICE_BYTES = 64 * 1024

export interface JsonMember {
  /** The quoted name; undefined in an array. */
  readonly name: Buffer | undefined
  readonly start: number
  readonly end: number
  /** The member itself and everything nested in it. */
  readonly valueCount: number
}

export interface OutlineLimits {
  readonly depthMax: number
  /** Further members are validated and counted, but not listed. */
  readonly membersMax: number
}

export type JsonOutline =
  | {
      readonly kind: 'valid'
      readonly isArray: boolean
      readonly members: readonly JsonMember[]
      readonly memberCount: number
      readonly valueCount: number
    }
  | { readonly kind: 'malformed' | 'tooDeep'; readonly reason: string; readonly at: number }

/** Tolerates a byte order mark. */
export async function outlineJson(bytes: Buffer, limits: OutlineLimits, share: Pick<LoopShare, 'enter'>): Promise<JsonOutline> {
  const scanner = new Scanner(bytes, limits)
  for (;;) {
    const outline = scanner.scanSlice()
    if (outline !== undefined) return outline
    await share.enter()
  }
}

/** Validates in one go, for input of about a slice. */
export const isValidJson = (bytes: Buffer, depthMax: number): boolean =>
  outlineJsonSync(bytes, { depthMax, membersMax: 0 }).kind === 'valid'

export function outlineJsonSync(bytes: Buffer, limits: OutlineLimits): JsonOutline {
  const scanner = new Scanner(bytes, limits)
  let outline = scanner.scanSlice()
  while (outline === undefined) outline = scanner.scanSlice()
  return outline
}

const QUOTE = 0x22
const PLUS = 0x2b
const COMMA = 0x2c
const MINUS = 0x2d
const DOT = 0x2e
const ZERO = 0x30
const COLON = 0x3a
const UPPER_E = 0x45
const OPEN_ARRAY = 0x5b
const BACKSLASH = 0x5c
const CLOSE_ARRAY = 0x5d
const LOWER_E = 0x65
const LOWER_U = 0x75
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d
const BOM = Buffer.from('\ufeff')
const LITERALS = ['true', 'false', 'null'].map((word) => Buffer.from(word))
const SHORT_ESCAPES: ReadonlySet<number | undefined> = new Set(Buffer.from('"\\/bfnrt'))
const HEX_DIGITS: ReadonlySet<number | undefined> = new Set(Buffer.from('0123456789abcdefABCDEF'))

const isSpace = (byte: number): boolean => byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09
const isDigit = (byte: number): boolean => byte >= ZERO && byte <= ZERO + 9

/** What comes next. 'first' follows an opening bracket, and 'separator' a complete value. */
type State = 'value' | 'first' | 'name' | 'restOfName' | 'colon' | 'restOfString' | 'separator'

/** Methods that consume input return false at a syntax error, with the position on it. */
class Scanner {
  readonly #bytes: Buffer
  readonly #limits: OutlineLimits
  /** The closing bracket of each open container. */
  readonly #closers: number[] = []
  readonly #members: JsonMember[] = []
  #state: State = 'value'
  #at = 0
  #isArray = false
  #memberCount = 0
  #valueCount = 0
  // The top-level member being read.
  #nameStart = 0
  #nameEnd = 0
  #memberStart = 0
  #valuesBefore = 0

  constructor(bytes: Buffer, limits: OutlineLimits) {
    this.#bytes = bytes
    this.#limits = limits
    this.#skipWord(BOM)
  }

  /** Undefined while input remains. */
  scanSlice(): JsonOutline | undefined {
    const { length } = this.#bytes
    const { depthMax } = this.#limits
    const end = Math.min(length, this.#at + SLICE_BYTES)
    let isValid = true
    while (isValid && this.#at < end) {
      isValid = this.#step(end)
      if (this.#closers.length > depthMax) return { kind: 'tooDeep', reason: `expected JSON of at most ${depthMax} levels`, at: this.#at }
    }
    if (this.#at < length)
      return isValid ? undefined : { kind: 'malformed', reason: `expected JSON: syntax error at byte ${this.#at}`, at: this.#at }
    if (!isValid || this.#state !== 'separator' || this.#closers.length > 0)
      return { kind: 'malformed', reason: `expected JSON: unexpected end after ${length} bytes`, at: length }
    return { kind: 'valid', isArray: this.#isArray, members: this.#members, memberCount: this.#memberCount, valueCount: this.#valueCount }
  }

  #step(end: number): boolean {
    const byte = this.#bytes[this.#at] as number
    if (isSpace(byte) && this.#state !== 'restOfString' && this.#state !== 'restOfName') return this.#skip(byte)
    switch (this.#state) {
      case 'restOfString':
      case 'restOfName':
        return this.#string(end)
      case 'value':
        return this.#value(byte)
      case 'name':
        if (this.#closers.length === 1) this.#nameStart = this.#at
        this.#state = 'restOfName'
        return this.#skip(QUOTE)
      case 'colon':
        this.#state = 'value'
        return this.#skip(COLON)
      case 'first':
      case 'separator':
        return this.#closeOrContinue()
    }
  }

  #closeOrContinue(): boolean {
    const closer = this.#closers.at(-1)
    if (closer === undefined) return false
    if (this.#skip(closer)) {
      this.#closers.pop()
      return this.#endValue()
    }
    if (this.#state === 'separator' && !this.#skip(COMMA)) return false
    this.#state = closer === CLOSE_OBJECT ? 'name' : 'value'
    return true
  }

  #value(byte: number): boolean {
    if (this.#closers.length === 0) this.#isArray = byte === OPEN_ARRAY
    else if (this.#closers.length === 1) {
      this.#memberStart = this.#at
      this.#valuesBefore = this.#valueCount
    }
    this.#valueCount++
    if (byte === MINUS || isDigit(byte)) return this.#number() && this.#endValue()
    if (byte === QUOTE) this.#state = 'restOfString'
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) {
      this.#closers.push(byte === OPEN_ARRAY ? CLOSE_ARRAY : CLOSE_OBJECT)
      this.#state = 'first'
    } else return LITERALS.some((word) => this.#skipWord(word)) && this.#endValue()
    return this.#skip(byte)
  }

  #endValue(): true {
    this.#state = 'separator'
    if (this.#closers.length === 1 && this.#memberCount++ < this.#limits.membersMax) {
      const name = this.#isArray ? undefined : this.#bytes.subarray(this.#nameStart, this.#nameEnd)
      this.#members.push({ name, start: this.#memberStart, end: this.#at, valueCount: this.#valueCount - this.#valuesBefore })
    }
    return true
  }

  /** Consumes up to the next escape, the closing quote or the end of the slice. */
  #string(end: number): boolean {
    const bytes = this.#bytes
    let at = this.#at
    while (at < end && bytes[at] !== QUOTE && bytes[at] !== BACKSLASH && (bytes[at] as number) >= 0x20) at++
    this.#at = at
    if (at === end) return true
    if (this.#skip(BACKSLASH)) return this.#skip(LOWER_U) ? this.#skipAny(HEX_DIGITS, 4) : this.#skipAny(SHORT_ESCAPES, 1)
    if (!this.#skip(QUOTE)) return false
    if (this.#state === 'restOfString') return this.#endValue()
    if (this.#closers.length === 1) this.#nameEnd = this.#at
    this.#state = 'colon'
    return true
  }

  #number(): boolean {
    this.#skip(MINUS)
    if (!this.#skip(ZERO) && !this.#digits()) return false
    if (this.#skip(DOT) && !this.#digits()) return false
    if (!this.#skip(LOWER_E) && !this.#skip(UPPER_E)) return true
    if (!this.#skip(PLUS)) this.#skip(MINUS)
    return this.#digits()
  }

  #digits(): boolean {
    const bytes = this.#bytes
    const start = this.#at
    let at = start
    while (at < bytes.length && isDigit(bytes[at] as number)) at++
    this.#at = at
    return at > start
  }

  #skip(byte: number): boolean {
    if (this.#bytes[this.#at] !== byte) return false
    this.#at++
    return true
  }

  #skipAny(allowed: ReadonlySet<number | undefined>, count: number): boolean {
    for (const end = this.#at + count; this.#at < end; this.#at++) if (!allowed.has(this.#bytes[this.#at])) return false
    return true
  }

  #skipWord(word: Buffer): boolean {
    for (let at = 0; at < word.length; at++) if (this.#bytes[this.#at + at] !== word[at]) return false
    this.#at += word.length
    return true
  }
}

export const isJsonString = (json: Buffer): boolean => json[0] === QUOTE

/** Cuts the content of a valid JSON string into slices that can be decoded one by one: never inside an escape, a surrogate pair or a UTF-8 sequence. */
export function* stringSlices(json: Buffer): Generator<Buffer> {
  const end = json.length - 1
  for (let start = 1; start < end; ) {
    const cut = end - start <= SLICE_BYTES ? end : nextCut(json, start, start + SLICE_BYTES)
    yield json.subarray(start, cut)
    start = cut
  }
}

function nextCut(json: Buffer, start: number, earliest: number): number {
  let at = start
  while (at < earliest) at += json[at] !== BACKSLASH ? 1 : json[at + 1] === LOWER_U ? 6 : 2
  const [restOfCharacter = ''] = /^(?:\\u[dD][c-fC-F]..|[\x80-\xbf]+)/.exec(json.toString('latin1', at, at + 6)) ?? []
  return at + restOfCharacter.length
}
