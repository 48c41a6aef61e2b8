// SPDX-License-Identifier: Apache-2.0
// Exact arithmetic on JSON numbers. Exponents are never expanded, so `1e999999999` costs no more than its text.
import { numberText } from '#base/value/number'
import { type ExactNumber, isExactNumber } from '#base/value/value'
import type { WorkBudget } from './work-budget.ts'

export type JsonNumber = number | ExactNumber

/** sign × digits × 10^exponent. `digits` has no leading or trailing zeros, and is empty for zero. */
interface Decimal {
  readonly sign: number
  readonly digits: string
  readonly exponent: number
}

/** Decimals of up to this many digits survive a round trip through a double. */
const DOUBLE_DIGITS = 15

export const isJsonNumber = (value: unknown): value is JsonNumber => typeof value === 'number' || isExactNumber(value)

/** The nearest double. */
export const approximate = (value: JsonNumber): number => (typeof value === 'number' ? value : Number(value.text))

/** The work of reading a number's digits, in budget steps. */
export const costOf = (value: JsonNumber): number => (typeof value === 'number' ? 0 : 2 + (value.text.length >> 1))

function decimalOf(value: JsonNumber): Decimal {
  const text = numberText(value)
  const mark = Math.max(text.indexOf('e'), text.indexOf('E'))
  let end = mark < 0 ? text.length : mark
  const point = text.includes('.') ? text.indexOf('.') : end
  let start = 0
  // The sign and the point sort before '0'.
  while (start < end && text.charCodeAt(start) <= 0x30) start++
  while (start < end && text.charCodeAt(end - 1) <= 0x30) end--
  if (start === end) return { sign: 0, digits: '', exponent: 0 }
  const exponent = (mark < 0 ? 0 : Number(text.slice(mark + 1))) + point - end + (end > point ? 1 : 0)
  return { sign: text[0] === '-' ? -1 : 1, digits: text.slice(start, end).replace('.', ''), exponent }
}

/** The double whose shortest text has the same value, where that is cheap to tell: 21.5 for `21.50`. */
export function simplified(value: JsonNumber): JsonNumber {
  return typeof value !== 'number' && value.text.length <= DOUBLE_DIGITS && !/e/i.test(value.text) ? Number(value.text) : value
}

export function isInteger(value: JsonNumber): boolean {
  return typeof value === 'number' ? Number.isInteger(value) : decimalOf(value).exponent >= 0
}

/** Negative if a < b, zero if they are equal, positive if a > b. */
export function compareNumbers(a: JsonNumber, b: JsonNumber, budget?: WorkBudget): number {
  if (typeof a === 'number' && typeof b === 'number') return a - b
  budget?.spend(costOf(a) + costOf(b))
  // Rounding is monotonic: if the doubles differ, they decide.
  const difference = approximate(a) - approximate(b)
  if (difference < 0 || difference > 0) return difference
  budget?.spend(25)
  const [x, y] = [decimalOf(a), decimalOf(b)]
  if (x.sign !== y.sign) return x.sign - y.sign
  const magnitude = x.digits.length + x.exponent - (y.digits.length + y.exponent)
  return x.sign * (magnitude || Number(x.digits > y.digits) - Number(x.digits < y.digits))
}

/** The same text for all spellings of a number: `10`, `10.0`, `1e1`. */
export function canonicalNumber(given: JsonNumber): string {
  const value = simplified(given)
  const nearest = approximate(value)
  if (Number.isFinite(nearest) && compareNumbers(value, nearest) === 0) return String(nearest)
  const { sign, digits, exponent } = decimalOf(value)
  return `${sign < 0 ? '-' : ''}${digits}E${exponent}`
}

/** Returns a test for integer multiples of a positive `divisor`. */
export function multiplesOf(divisor: JsonNumber): (value: JsonNumber, budget: WorkBudget) => boolean {
  const { digits, exponent } = decimalOf(divisor)
  const isShort = digits.length + Math.abs(exponent) <= DOUBLE_DIGITS
  const scale = Number(`1e${Math.max(0, -exponent)}`)
  const scaledDivisor = Math.round(approximate(divisor) * scale)
  return (given, budget) => {
    budget.spend(1 + costOf(given))
    const value = simplified(given)
    if (isShort && typeof value === 'number') {
      const scaled = Math.round(value * scale)
      if (Math.abs(scaled) < 10 ** DOUBLE_DIGITS) return scaled / scale === value && scaled % scaledDivisor === 0
    }
    const dividend = decimalOf(value)
    // A divisor of n digits has fewer than 4n factors of 2 or 5, so further zeros change nothing.
    const zeros = Math.min(dividend.exponent - exponent, 4 * digits.length)
    const length = dividend.digits.length + 5 * digits.length
    budget.spend(50 + length + Math.floor(length ** 2 / 2000))
    return dividend.sign === 0 || (zeros >= 0 && BigInt(dividend.digits + '0'.repeat(zeros)) % BigInt(digits) === 0n)
  }
}
