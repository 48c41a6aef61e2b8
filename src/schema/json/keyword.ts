// SPDX-License-Identifier: Apache-2.0
// What the compiler of one JSON Schema keyword is given, and returns.
import type { LinearRegex } from '#base/text/linear-regex'
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import type { WorkBudget } from '../work-budget.ts'
import type { Check, Subschema } from './evaluation.ts'

export interface KeywordContext {
  /** Another keyword of the same subschema. */
  sibling(keyword: string): Value | undefined
  /** The checks of the result are filled in later, since schemas can be cyclic. */
  subschema(schema: Value): Subschema
  reference(uri: string): Subschema
  /** The regular expression of `pattern`, or of a key of `patternProperties`. */
  regex(pattern: string): LinearRegex
}

/** `argument` has the syntax that the vocabulary demands, and each compiler declares that type. Returns undefined if there is nothing to check. */
export type KeywordCompiler = (argument: never, context: KeywordContext) => Check | undefined

export const forObjects =
  (check: Check<ValueObject>): Check =>
  (value, run, evaluated) =>
    isValueObject(value) ? check(value, run, evaluated) : undefined

export const forArrays =
  (check: Check<readonly Value[]>): Check =>
  (value, run, evaluated) =>
    Array.isArray(value) ? check(value, run, evaluated) : undefined

export function matches(regex: LinearRegex, text: string, budget: WorkBudget): boolean {
  budget.spend(10 + regex.cost(text.length))
  return regex.test(text)
}
