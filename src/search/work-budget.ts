// SPDX-License-Identifier: Apache-2.0
// Bounds the time and memory that expressions spend on one message. A step is about the work of evaluating one syntax node.
import { isExactNumber, isValueObject } from '#base/value/value'

export const STEPS_MAX = 1_000_000
const CHARACTERS_PER_STEP = 32
const MEMBER_STEPS = 16

export class WorkBudget {
  spent = 0

  get isExhausted(): boolean {
    return this.spent > STEPS_MAX
  }

  /** Call before doing the work. Throws once the budget is exhausted. */
  charge(steps: number): void {
    this.spent += steps
    if (this.isExhausted) throw new RangeError(`exceeds the limit of ${STEPS_MAX} evaluation steps per message`)
  }

  /** Copies a value with its scalars converted, and charges for its whole size. */
  copy(value: unknown, convert: (scalar: unknown) => unknown): unknown {
    this.charge(2 + lengthOf(value) / CHARACTERS_PER_STEP)
    if (Array.isArray(value)) return value.map((item) => this.copy(item, convert))
    if (!isValueObject(value)) return convert(value)
    return Object.fromEntries(this.chargeKeys(value).map((key) => [key, this.copy(value[key], convert)]))
  }

  /** Charges for building a map with the same keys, and returns them. */
  chargeKeys(map: object): readonly string[] {
    const keys = Object.keys(map)
    for (const key of keys) this.charge(MEMBER_STEPS + key.length / CHARACTERS_PER_STEP)
    return keys
  }

  /** Charges for calculating with each element once. */
  chargeNumbers(list: readonly unknown[]): void {
    for (const item of list) this.charge(2 + lengthOf(item) / 2)
  }

  /** Charges what a function costs beyond reading its arguments once. The receiver of a method is its first argument. */
  chargeCall(name: string, [first, second]: readonly unknown[]): void {
    const [length, other] = [lengthOf(first), lengthOf(second)]
    if (name === 'split' || name === 'json') this.charge(length)
    if (name === 'contains' || name === 'indexOf' || name === 'split') this.charge((length * other) / 1024)
    else if (name === 'lastIndexOf' || name === 'join') this.charge((length * other) / 16)
    // cel-js parses durations with a backtracking pattern.
    else if (name === 'duration') this.charge(length ** 3 / 16)
    else if (!['startsWith', 'endsWith', 'substring', 'at'].includes(name)) this.charge(length / 8)
  }
}

export function lengthOf(value: unknown): number {
  if (isExactNumber(value)) return value.text.length
  return typeof value === 'string' || Array.isArray(value) || value instanceof Uint8Array ? value.length : 0
}
