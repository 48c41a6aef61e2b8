// SPDX-License-Identifier: Apache-2.0
// Conversions between the forms of a number. None rounds.
import { type ExactNumber, isExactNumber } from './value.ts'

export type Numeric = number | bigint | ExactNumber

/** Holds every double, and keeps `1e999999999` from being expanded. */
const DIGITS_MAX = 1000

export const numberText = (number: Numeric): string => String(number)

/** Without an exponent. Undefined when that would take more than 1000 digits, and for NaN and infinities. */
export function plainDecimal(number: Numeric): string | undefined {
  const [, sign, whole, fraction = '', exponent = '0'] = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/.exec(numberText(number)) ?? []
  if (whole === undefined) return undefined
  const digits = whole + fraction
  if (digits.length + Math.abs(Number(exponent)) > DIGITS_MAX) return undefined
  const point = whole.length + Number(exponent)
  if (point <= 0) return `${sign}0.${'0'.repeat(-point)}${digits}`
  const integer = digits
    .slice(0, point)
    .padEnd(point, '0')
    .replace(/^0+(?=\d)/, '')
  return point >= digits.length ? `${sign}${integer}` : `${sign}${integer}.${digits.slice(point)}`
}

/** Undefined unless the number is whole. */
export function toBigInt(number: Numeric): bigint | undefined {
  const [whole, fraction = ''] = plainDecimal(number)?.split('.') ?? []
  return whole === undefined || /[1-9]/.test(fraction) ? undefined : BigInt(whole)
}

/** Undefined unless the nearest double is written as the same decimal value. */
export function toDouble(number: Numeric): number | undefined {
  if (typeof number === 'number') return number
  const double = Number(numberText(number))
  const [exact, rounded] = [number, double].map((each) => plainDecimal(each)?.replace(/^-|\.0*$|(\.\d*[1-9])0+$/g, '$1'))
  return exact !== undefined && exact === rounded ? double : undefined
}

const FIXED = /^-?(\d+\.(\d{1,100}))$/
const SCIENTIFIC = /^-?(\d(?:\.(\d{1,100}))?e[+-])(\d{2,3})$/i

/**
 * Whether a double prints as this text: in its shortest form, or as printf does with that many decimals (`21.50`, `1.5e-05`). Text of an
 * unknown type is taken for a number only then, so that ids such as `4412E3`, `007` and those of 20 digits stay text.
 */
export function printsBack(text: string): boolean {
  const number = Number(text)
  if (!Number.isFinite(number)) return false
  if (String(number) === text) return true
  const [, unsigned, decimals = ''] = FIXED.exec(text) ?? []
  if (unsigned !== undefined) return Math.abs(number).toFixed(decimals.length) === unsigned
  const [, mantissa, fraction = '', exponent] = SCIENTIFIC.exec(text) ?? []
  return mantissa !== undefined && Math.abs(number).toExponential(fraction.length) === `${mantissa.toLowerCase()}${Number(exponent)}`
}

/** Whether JSON that was parsed on a guess is better left as text. */
export const isMisreadNumber = (value: unknown): boolean => isExactNumber(value) && !printsBack(value.text)
