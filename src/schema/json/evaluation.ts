// SPDX-License-Identifier: Apache-2.0
// A compiled JSON Schema is a graph of subschemas, each a list of keyword checks. An Evaluation walks it for one payload, within a work budget.
import type { Value, ValueObject } from '#base/value/value'
import { LimitExceeded, type WorkBudget } from '../work-budget.ts'

/** Why a value is invalid: a message, or the violation inside one of its members or items. */
export type Violation = string | { readonly key: string | number; readonly inner: Violation }

/** The property names or indexes that keywords have covered. Tracked only for `unevaluatedProperties` and `unevaluatedItems`. */
export type Evaluated = Set<string | number>

export type Check<T = Value> = (value: T, run: Evaluation, evaluated: Evaluated | undefined) => Violation | undefined

/** The `$dynamicAnchor`s of one schema resource, by name. `$recursiveAnchor` has the empty name. */
export type DynamicAnchors = Map<string, Subschema>

export interface Subschema {
  checks: readonly Check[]
  readonly tracksEvaluated: boolean
  readonly dynamicAnchors: DynamicAnchors | undefined
}

/** Subschemas applied within one another. Keeps reference cycles from overflowing the stack. */
const NESTING_MAX = 1000
/** V8 stores larger objects as hash tables, whose keys are slow to list. */
const FAST_MEMBERS_MAX = 16

export class Evaluation {
  readonly budget: WorkBudget
  /** The subschemas being applied, outermost first. */
  readonly #stack: Subschema[] = []
  #listed: ValueObject | undefined
  #names: readonly string[] = []

  constructor(budget: WorkBudget) {
    this.budget = budget
  }

  /** Throws LimitExceeded. Adds to `evaluated` only if the value is valid. */
  apply(schema: Subschema, value: Value, evaluated?: Evaluated): Violation | undefined {
    const own: Evaluated | undefined = evaluated !== undefined || schema.tracksEvaluated ? new Set() : undefined
    this.budget.spend(schema.checks.length + (own === undefined ? 1 : 5))
    if (this.#stack.push(schema) > NESTING_MAX) throw new LimitExceeded(`it is nested too deeply: the limit is ${NESTING_MAX} subschemas`)
    let violation: Violation | undefined
    for (const check of schema.checks) {
      violation = check(value, this, own)
      if (violation !== undefined) break
    }
    this.#stack.pop()
    if (violation === undefined && evaluated !== undefined) for (const key of own ?? []) this.mark(evaluated, key)
    return violation
  }

  /** Applies a schema to the member or item `key` of the current value. */
  descend(schema: Subschema, key: string | number, child: Value | undefined, evaluated: Evaluated | undefined): Violation | undefined {
    const inner = this.apply(schema, child as Value)
    if (inner !== undefined) return { key, inner }
    if (evaluated !== undefined) this.mark(evaluated, key)
    return undefined
  }

  mark(evaluated: Evaluated, key: string | number): void {
    this.budget.spend(10)
    evaluated.add(key)
  }

  /** Also pays for one pass over the names. */
  namesOf(object: ValueObject): readonly string[] {
    if (object !== this.#listed) {
      this.#listed = object
      this.#names = Object.keys(object)
      this.budget.spend(this.#names.length > FAST_MEMBERS_MAX ? Math.floor(1.5 * Math.log2(this.#names.length)) * this.#names.length : 2)
    }
    this.budget.spend(3 * this.#names.length)
    return this.#names
  }

  /** The outermost dynamic anchor of this name in the dynamic scope. */
  dynamicTarget(name: string): Subschema | undefined {
    this.budget.spend(this.#stack.length)
    return this.#stack.find(({ dynamicAnchors }) => dynamicAnchors?.has(name))?.dynamicAnchors?.get(name)
  }
}

/** 'readings.0.temp: must be number' */
export function describeViolation(violation: Violation): string {
  const path: (string | number)[] = []
  let rest = violation
  for (; typeof rest !== 'string'; rest = rest.inner) path.push(rest.key)
  return path.length === 0 ? rest : `${path.join('.')}: ${rest}`
}
