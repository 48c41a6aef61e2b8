// SPDX-License-Identifier: Apache-2.0
// Numbers to calculate with: integers are exact, and everything else has double precision.
import type { Numeric } from './number.ts'
import { isExactNumber } from './value.ts'

export type Operand = number | bigint

/** Up to 256 bits. Longer integers are calculated as doubles. */
const INTEGER = /^(-?\d{1,78})(?:\.0+)?$/

/** A bigint for an integer that a double would round, else the nearest double. */
export function operandOf(number: Numeric): Operand {
  if (!isExactNumber(number)) return number
  const double = Number(number.text)
  const digits = Math.abs(double) > Number.MAX_SAFE_INTEGER ? INTEGER.exec(number.text)?.[1] : undefined
  return digits === undefined ? double : BigInt(digits)
}

export const isWhole = (operand: Operand): boolean => typeof operand === 'bigint' || Number.isSafeInteger(operand)

export function sumOf(a: Operand, b: Operand): Operand {
  const sum = Number(a) + Number(b)
  const isSafe = typeof a === 'number' && typeof b === 'number' && Math.abs(sum) <= Number.MAX_SAFE_INTEGER
  return !isSafe && isWhole(a) && isWhole(b) ? BigInt(a) + BigInt(b) : sum
}

export const minOf = (a: Operand, b: Operand): Operand => (b < a ? b : a)
export const maxOf = (a: Operand, b: Operand): Operand => (b > a ? b : a)
