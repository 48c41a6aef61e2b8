// SPDX-License-Identifier: Apache-2.0
// Reads values as the scalar types of a typed destination, without changing them.
import { isMisreadNumber, type Numeric, numberText, toBigInt } from '#base/value/number'
import { ExactNumber, isExactNumber } from '#base/value/value'
import { RecordError } from './record-error.ts'
import type { SinkRecord } from './sink.ts'
import { textOf } from './template.ts'

export const isNumeric = (value: unknown): value is Numeric =>
  typeof value === 'number' || typeof value === 'bigint' || isExactNumber(value)

/** What printf and its kin write: padding, a plus sign, leading zeros, no digit on one side of the point, a NUL terminator. */
const PRINTED_NUMBER = /^\s*(?:\+|(-))?(?=\.?\d)(\d*)(?:\.(\d*))?([eE][+-]?\d+)?[\s\0]*$/

/** A number, or the number that a string spells. */
export function numberIn(value: unknown): Numeric | undefined {
  if (isNumeric(value)) return value
  const found = typeof value === 'string' ? PRINTED_NUMBER.exec(value) : null
  if (found === null) return undefined
  const [, sign = '', whole = '', fraction = '', exponent = ''] = found
  return new ExactNumber(`${sign}${whole.replace(/^0+/, '') || '0'}${fraction && `.${fraction}`}${exponent}`)
}

/** `numberIn` where no column or suffix asks for a number. A whole number with leading zeros is more likely an id. */
function guessedNumberIn(text: string): Numeric | undefined {
  const number = /^\s*0\d+[\s\0]*$/.test(text) ? undefined : numberIn(text)
  return isMisreadNumber(number) ? undefined : number
}

/** The number that a whole payload is. */
export const payloadNumberOf = ({ json, payload }: Pick<SinkRecord, 'json' | 'payload'>): Numeric | undefined =>
  isNumeric(json) ? json : guessedNumberIn(payload.toString())

/** Undefined unless the value is a whole number in the range of the type. */
export function integerIn(value: unknown, bits: number, isSigned: boolean): bigint | undefined {
  const number = numberIn(value)
  const integer = number === undefined ? undefined : toBigInt(number)
  if (integer === undefined) return undefined
  return (isSigned ? BigInt.asIntN(bits, integer) : BigInt.asUintN(bits, integer)) === integer ? integer : undefined
}

/** A float holds a decimal fraction as its nearest value. It does not hold an integer that it would round, nor what overflows or underflows. */
export function fitsFloat(number: Numeric, bits: 32 | 64): boolean {
  const text = numberText(number)
  const nearest = bits === 32 ? Math.fround(Number(text)) : Number(text)
  if (!Number.isFinite(nearest)) return false
  if (nearest === 0) return !/^[^eE]*[1-9]/.test(text)
  return !/^-?\d+(\.0+)?$/.test(text) || BigInt(nearest) === toBigInt(number)
}

/** `textOf` for destinations without JSON escapes. Throws a RecordError for half of a surrogate pair, which UTF-8 would replace. */
export function utf8Text(value: unknown): string {
  const text = textOf(value)
  if (/\p{Surrogate}/u.test(text)) throw new RecordError('a string contains an unpaired surrogate, which UTF-8 cannot encode')
  return text
}
