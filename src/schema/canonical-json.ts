// SPDX-License-Identifier: Apache-2.0
// Equality of JSON values: the order of members and the spelling of numbers do not matter.
import { canonicalNumber, costOf, isJsonNumber } from './decimal.ts'
import type { WorkBudget } from './work-budget.ts'

/** JSON text that is the same for equal values, and for no others. */
export function canonicalJson(value: unknown, budget?: WorkBudget): string {
  if (isJsonNumber(value)) {
    budget?.spend(Number.isInteger(value) ? 2 : 10 + 3 * costOf(value))
    return canonicalNumber(value)
  }
  let text: string
  if (typeof value !== 'object' || value === null) text = JSON.stringify(value) ?? ''
  else if (Array.isArray(value)) {
    budget?.spend(5 + 2 * value.length)
    text = `[${value.map((item) => canonicalJson(item, budget)).join()}]`
  } else {
    const names = Object.keys(value)
    budget?.spend(15 + names.length * 4 * Math.ceil(Math.log2(names.length + 1)))
    const member = (name: string): string =>
      `${canonicalJson(name, budget)}:${canonicalJson((value as Record<string, unknown>)[name], budget)}`
    text = `{${names.sort().map(member).join()}}`
  }
  budget?.spend(4 + (text.length >> 2))
  return text
}

export class ValueSet {
  readonly #keys = new Set<string>()

  constructor(values: readonly unknown[], budget?: WorkBudget) {
    budget?.spend(5 + 14 * values.length)
    for (const value of values) this.#keys.add(keyOf(value, budget))
  }

  get size(): number {
    return this.#keys.size
  }

  has(value: unknown, budget: WorkBudget): boolean {
    return this.#keys.has(keyOf(value, budget))
  }
}

export function areDistinct(values: readonly unknown[], budget: WorkBudget): boolean {
  if (!values.every((value) => typeof value === 'number')) return new ValueSet(values, budget).size === values.length
  // Several times faster than hashing their texts.
  budget.spend(20 + 5 * values.length)
  return Float64Array.from(values)
    .sort()
    .every((value, at, sorted) => at === 0 || value !== sorted[at - 1])
}

/** Keys have a prefix, because V8 hashes numbers and strings of digits without a seed: a client could make them all collide. */
function keyOf(value: unknown, budget: WorkBudget | undefined): string {
  budget?.spend(typeof value === 'string' ? 4 + (value.length >> 3) : 3)
  return typeof value === 'string' ? `"${value}` : `=${canonicalJson(value, budget)}`
}
