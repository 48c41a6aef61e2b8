// SPDX-License-Identifier: Apache-2.0
// CBOR (RFC 8949). cborg reads the tokens; the value is built here, so that numbers stay exact and every item is charged to the budget.
import { type Token, Tokenizer, Type } from 'cborg'
import { messageOf } from '#base/error'
import { parseNumber } from '#base/value/json-scan'
import { plainDecimal, toBigInt } from '#base/value/number'
import { isExactNumber, type Value } from '#base/value/value'
import type { Payload } from '../payload.ts'
import { decimalText, doubleValue, integerValue, setMember, timeText, VALUE_STEPS } from '../scalars.ts'
import { DEPTH_MAX } from '../schema-language.ts'
import { LimitExceeded, type WorkBudget } from '../work-budget.ts'
import { MalformedPayload } from './payload-format.ts'

const OPTIONS = { allowBigInt: true, allowIndefinite: true, allowUndefined: true, rejectInvalidUtf8: true }
const BYTE = { chunkedBytes: 0x5f, chunkedText: 0x7f, break: 0xff } as const
const TAG = { epochTime: 1, bignum: 2, negativeBignum: 3, decimal: 4 } as const
/** Tags whose content means the same without them: dates as text, encoding hints, URIs, UUIDs, sets, maps and the file signature. */
const TRANSPARENT_TAGS: ReadonlySet<number> = new Set([0, 21, 22, 23, 24, 32, 33, 34, 35, 36, 37, 64, 258, 259, 1004, 55799])
/** Converting to decimal digits takes more than linear time. */
const BIGNUM_BYTES_MAX = 128
/** A decimal with more places is written with an exponent. */
const PLACES_MAX = 30n
const STEPS = { token: 4 * VALUE_STEPS, member: 20, tag: 200 } as const

const malformed = (problem: string): MalformedPayload => new MalformedPayload(`it is not valid CBOR: ${problem}`)
const isNumber = (value: unknown) => typeof value === 'number' || isExactNumber(value)

export const readCbor = (payload: Payload): Value => new CborReader(payload).document()

class CborReader {
  readonly #budget: WorkBudget
  #tokens: Tokenizer

  constructor({ bytes, start, end, budget }: Payload) {
    this.#budget = budget
    this.#tokens = new Tokenizer(bytes.subarray(start, end), OPTIONS)
  }

  document(): Value {
    const value = this.#item(0)
    if (!this.#tokens.done()) throw malformed('bytes follow the first item')
    return value
  }

  #item(depth: number): Value {
    if (depth > DEPTH_MAX) throw new LimitExceeded(`it is nested deeper than ${DEPTH_MAX} levels`)
    const { type, value } = this.#joinedToken()
    if (type === Type.array) return this.#array(value, depth + 1)
    if (type === Type.map) return this.#map(value, depth + 1)
    if (type === Type.tag) return this.#tagged(value, depth + 1)
    if (type === Type.bytes) return Buffer.from(value).toString('base64')
    // Encoders shorten a double whenever that is lossless, so a 32-bit float keeps all its digits.
    if (type === Type.float) return doubleValue(value)
    if (type === Type.break) throw malformed('unexpected break code')
    return type === Type.uint || type === Type.negint ? integerValue(BigInt(value)) : (value ?? null)
  }

  #array(length: number, depth: number): Value {
    const items: Value[] = []
    while (this.#hasMore(items.length, length)) items.push(this.#item(depth))
    return items
  }

  #map(length: number, depth: number): Value {
    const members: Record<string, Value> = {}
    for (let count = 0; this.#hasMore(count, length); count++) {
      this.#budget.spend(STEPS.member)
      const key = this.#item(depth)
      if (typeof key !== 'string' && !isNumber(key)) throw new MalformedPayload('a map key is neither a string nor a number')
      if (Object.hasOwn(members, String(key))) throw new MalformedPayload(`a map has the key '${String(key).slice(0, 64)}' twice`)
      setMember(members, String(key), this.#item(depth))
    }
    return members
  }

  #tagged(tag: number, depth: number): Value {
    if (TRANSPARENT_TAGS.has(tag)) return this.#item(depth)
    this.#budget.spend(STEPS.tag)
    if (tag === TAG.epochTime) return timeOf(this.#item(depth))
    if (tag === TAG.decimal) return decimalOf(this.#item(depth))
    if (tag !== TAG.bignum && tag !== TAG.negativeBignum) throw new MalformedPayload(`the CBOR tag ${tag} is not supported`)
    const { type, value } = this.#joinedToken()
    if (type !== Type.bytes) throw malformed('a bignum is not a byte string')
    if (value.length > BIGNUM_BYTES_MAX) throw new LimitExceeded(`a number has more than ${BIGNUM_BYTES_MAX} bytes`)
    const magnitude = BigInt(`0x0${Buffer.from(value).toString('hex')}`)
    return integerValue(tag === TAG.bignum ? magnitude : -1n - magnitude)
  }

  /** Consumes the break code that ends an indefinite length. */
  #hasMore(count: number, length: number): boolean {
    if (Number.isFinite(length) || this.#nextByte !== BYTE.break) return count < length
    this.#token()
    return false
  }

  get #nextByte(): number | undefined {
    return this.#tokens.data[this.#tokens.pos()]
  }

  /** cborg rejects strings of indefinite length, so this skips their first byte and joins their chunks. */
  #joinedToken(): Pick<Token, 'type' | 'value'> {
    const first = this.#nextByte
    if (first !== BYTE.chunkedBytes && first !== BYTE.chunkedText) return this.#token()
    this.#tokens = new Tokenizer(this.#tokens.data.subarray(this.#tokens.pos() + 1), OPTIONS)
    const type = first === BYTE.chunkedBytes ? Type.bytes : Type.string
    const chunks = []
    for (let chunk = this.#token(); chunk.type !== Type.break; chunk = this.#token()) {
      if (chunk.type !== type) throw malformed('a string has a chunk of another type')
      chunks.push(chunk.value)
    }
    return { type, value: type === Type.bytes ? Buffer.concat(chunks) : chunks.join('') }
  }

  #token(): Token {
    this.#budget.spend(STEPS.token)
    try {
      return this.#tokens.next()
    } catch (error) {
      throw malformed(messageOf(error).replace('CBOR decode error: ', ''))
    }
  }
}

function timeOf(seconds: Value): string {
  const [whole, fraction = ''] = (isNumber(seconds) && plainDecimal(seconds)?.split('.')) || []
  const text = whole === undefined ? undefined : timeText(BigInt(whole + fraction), fraction.length)
  if (text === undefined) throw new MalformedPayload('a time is not a number of seconds within the years 1 to 9999')
  return text
}

function decimalOf(pair: Value): Value {
  const [exponent, mantissa] = Array.isArray(pair) && pair.length === 2 && pair.every(isNumber) ? pair.map(toBigInt) : []
  if (exponent === undefined || mantissa === undefined) throw malformed('a decimal fraction is not a pair of integers')
  return parseNumber(exponent <= 0n && exponent >= -PLACES_MAX ? decimalText(mantissa, Number(-exponent)) : `${mantissa}e${exponent}`)
}
