// SPDX-License-Identifier: Apache-2.0
// CEL's math extension, and sums. As in arithmetic, a result is a payload number if any operand is one, and whole numbers stay exact.
import { plainDecimal } from '#base/value/number'
import { type Operand, operandOf, sumOf } from '#base/value/operand'
import { isExactNumber } from '#base/value/value'
import { integerValue, negated, unboxed } from '../cel-numbers.ts'
import { type CelFunction, type CelFunctions, integerArg, listArg, numberArg, rangeArg } from './cel-function.ts'

const PLACES_MAX = 20
/** cel-js has no variadic functions. More operands can be passed as a list. */
const OPERANDS_MAX = 16

const isDouble = (arg: unknown): boolean => typeof arg === 'number' || isExactNumber(arg)
const isUint = (arg: unknown): arg is object => unboxed(arg) !== arg
const operandArg = (arg: unknown): Operand => operandOf(numberArg(arg))

/** Gives a result the type of its operands. */
function typedLike(operands: readonly unknown[], result: Operand): unknown {
  if (operands.some(isDouble)) return typeof result === 'bigint' ? integerValue(result) : result
  const integer = BigInt(result)
  const uint = operands.find(isUint)
  if (uint !== undefined) return Reflect.construct(uint.constructor, [integer])
  if (integer !== BigInt.asIntN(64, integer)) throw new RangeError('integer overflow')
  return integer
}

const unary = (type: string, apply: (operand: Operand, arg: unknown) => unknown): CelFunction => ({
  overloads: [`(dyn): ${type}`],
  call: ([arg]) => apply(operandArg(arg), arg),
})

const toWhole = (round: (double: number) => number): CelFunction =>
  unary('dyn', (operand, arg) => (typeof operand === 'bigint' ? arg : round(operand)))

const placesArg = (arg: unknown = 0): number => rangeArg(arg, 'the number of places', 0, PLACES_MAX)

/** Rounds the decimal digits, half away from zero. Scaling a double would round 1.005 down. */
const round: CelFunction = {
  overloads: ['(dyn): dyn', '(dyn, dyn): dyn'],
  call([arg, count], { budget }) {
    const [operand, places] = [operandArg(arg), placesArg(count)]
    if (typeof operand === 'bigint') return arg
    const [whole = '', fraction = ''] = plainDecimal(Math.abs(operand))?.split('.') ?? []
    budget.charge(8 + (whole.length + fraction.length) / 8)
    if (fraction.length <= places) return operand
    const units = BigInt(whole + fraction.slice(0, places)) + (fraction.charAt(places) >= '5' ? 1n : 0n)
    return Number(`${operand < 0 ? -units : units}e-${places}`)
  },
  checkLiterals: ([, count]) => placesArg(count),
}

const extremum = (isBetter: (a: Operand, b: Operand) => boolean): CelFunction => ({
  overloads: Array.from({ length: OPERANDS_MAX }, (_, more) => `(dyn${', dyn'.repeat(more)}): dyn`),
  call(args, { budget }) {
    const items: readonly unknown[] = args.length === 1 && Array.isArray(args[0]) ? args[0] : args
    if (items.length === 0) throw new RangeError('the list is empty')
    budget.chargeNumbers(items)
    const operands = items.map(operandArg)
    if (operands.includes(Number.NaN)) return Number.NaN
    const best = operands.reduce((a, b) => (isBetter(b, a) ? b : a))
    const item = items[operands.indexOf(best)]
    return isDouble(item) || !items.some(isDouble) ? item : typedLike(items, best)
  },
})

/** Calculates on 64 bits. The result is unsigned if an operand is a uint, or too large for an int. */
function onBits(args: readonly unknown[], calculate: (...bits: bigint[]) => bigint): unknown {
  const integers = args.map(integerArg)
  if (integers.some((integer) => integer < -(2n ** 63n) || integer >= 2n ** 64n)) throw new RangeError('an operand has more than 64 bits')
  const bits = calculate(...integers.map((integer) => BigInt.asUintN(64, integer)))
  const isUnsigned = args.some(isUint) || integers.some((integer) => integer >= 2n ** 63n)
  return typedLike(args, isUnsigned ? BigInt.asUintN(64, bits) : BigInt.asIntN(64, bits))
}

const bitwise = (calculate: (a: bigint, b: bigint) => bigint): CelFunction => ({
  overloads: ['(dyn, dyn): dyn'],
  call: (args) => onBits(args, calculate),
})

const shift = (calculate: (bits: bigint, offset: bigint) => bigint): CelFunction => ({
  overloads: ['(dyn, dyn): dyn'],
  call([arg, by]) {
    const offset = integerArg(by)
    if (offset < 0n) throw new RangeError('negative offset')
    return onBits([arg], (bits) => (offset < 64n ? calculate(bits, offset) : 0n))
  },
})

export const MATH_FUNCTIONS: CelFunctions = {
  'math.round': round,
  'math.ceil': toWhole(Math.ceil),
  'math.floor': toWhole(Math.floor),
  'math.trunc': toWhole(Math.trunc),
  'math.abs': unary('dyn', (operand, arg) => (operand >= 0 ? arg : isExactNumber(arg) ? negated(arg) : typedLike([arg], -operand))),
  'math.sign': unary('dyn', (operand, arg) => typedLike([arg], Math.sign(Number(operand)))),
  'math.sqrt': unary('dyn', (operand) => Math.sqrt(Number(operand))),
  'math.isNaN': unary('bool', (operand) => Number.isNaN(operand)),
  'math.isInf': unary('bool', (operand) => Math.abs(Number(operand)) === Number.POSITIVE_INFINITY),
  'math.isFinite': unary('bool', (operand) => Number.isFinite(Number(operand))),
  'math.greatest': extremum((a, b) => a > b),
  'math.least': extremum((a, b) => a < b),
  'math.bitAnd': bitwise((a, b) => a & b),
  'math.bitOr': bitwise((a, b) => a | b),
  'math.bitXor': bitwise((a, b) => a ^ b),
  'math.bitNot': unary('dyn', (_, arg) => onBits([arg], (bits) => ~bits)),
  'math.bitShiftLeft': shift((bits, offset) => bits << offset),
  'math.bitShiftRight': shift((bits, offset) => bits >> offset),
  sum: {
    overloads: ['list(): dyn'],
    call([list], { budget }) {
      const items = listArg(list)
      budget.chargeNumbers(items)
      return items.length === 0 ? 0 : typedLike(items, items.map(operandArg).reduce(sumOf))
    },
  },
}
