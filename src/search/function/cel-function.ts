// SPDX-License-Identifier: Apache-2.0
// The interface of the functions that are added to cel-js, and the checks of their arguments.
import type { Numeric } from '#base/value/number'
import { isWhole, operandOf } from '#base/value/operand'
import { isNumeric, unboxed } from '../cel-numbers.ts'
import type { WorkBudget } from '../work-budget.ts'

export interface CallContext {
  readonly budget: WorkBudget
  readonly timeZone: string | undefined
  /** When the message was stored. Undefined while literals are checked. */
  readonly storedMs: number | undefined
}

export interface CelFunction {
  /** The overloads that cel-js lacks, as 'RECEIVER(PARAMETERS): RESULT'. Numbers are `dyn`, because those of payloads are doubles. */
  readonly overloads: readonly string[]
  /** A method's receiver is the first argument. Charges the budget before the work. Undefined leaves the call to cel-js. */
  call(args: readonly unknown[], context: CallContext): unknown
  /** Throws if the call can never succeed. Arguments that are not literals are undefined. */
  checkLiterals?(args: readonly unknown[], context: CallContext): void
}

/** By name, including any namespace: 'math.round'. */
export type CelFunctions = Readonly<Record<string, CelFunction>>

export function numberArg(arg: unknown): Numeric {
  const number = unboxed(arg)
  if (isNumeric(number)) return number
  throw new TypeError(arg === null ? 'expected a number, but found null' : 'expected a number')
}

export function integerArg(arg: unknown): bigint {
  const operand = operandOf(numberArg(arg))
  if (isWhole(operand)) return BigInt(operand)
  throw new TypeError(`expected an integer, but found ${operand}`)
}

export function rangeArg(arg: unknown, name: string, min: number, max: number): number {
  const integer = integerArg(arg)
  if (integer >= min && integer <= max) return Number(integer)
  throw new RangeError(`${name} is ${integer}, and must be from ${min} to ${max}`)
}

export function stringArg(arg: unknown): string {
  if (typeof arg === 'string') return arg
  throw new TypeError('expected a string')
}

export function bytesArg(arg: unknown): Buffer {
  if (arg instanceof Uint8Array) return Buffer.from(arg.buffer, arg.byteOffset, arg.length)
  throw new TypeError('expected bytes: convert a string with base64.decode(), hex.decode() or bytes()')
}

export function listArg(arg: unknown): readonly unknown[] {
  if (Array.isArray(arg)) return arg
  throw new TypeError('expected a list')
}
