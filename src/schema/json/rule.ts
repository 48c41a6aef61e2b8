// SPDX-License-Identifier: Apache-2.0
// What a compatibility rule of JSON Schema is given, and returns.
import type { Value } from '#base/value/value'
import type { WorkBudget } from '../work-budget.ts'
import { type Conjunct, type Constraints, childOf, type Located } from './conjuncts.ts'

/** An incompatibility in words, or undefined if there is none. */
export type Problem = string | undefined

export interface Comparer {
  readonly budget: WorkBudget
  readonly isLenient: boolean
  /** Throws LimitExceeded. `place` is the path within a payload. */
  compare(writer: Located, reader: Located, place: string): Problem
}

export interface Pair {
  readonly writer: Constraints
  readonly reader: Constraints
  /** All conjuncts of the writer's subschema, including `writer`. */
  readonly writers: readonly Conjunct[]
  readonly place: string
  readonly comparer: Comparer
}

export const join = (place: string, name: string): string => (place === '' ? name : `${place}.${name}`)
export const nameOf = (place: string): string => (place === '' ? 'the payload' : place)

export const compareChildren = (
  { writer, reader, comparer }: Pair,
  before: Value | undefined,
  now: Value | undefined,
  place: string,
): Problem => comparer.compare(childOf(writer.source, before), childOf(reader.source, now), place)

export function firstProblem<T>(items: Iterable<T>, problemOf: (item: T) => Problem): Problem {
  for (const item of items) {
    const problem = problemOf(item)
    if (problem !== undefined) return problem
  }
  return undefined
}
