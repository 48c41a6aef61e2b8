// SPDX-License-Identifier: Apache-2.0
// Checks that a reader's JSON Schema accepts what a writer's does. This file handles recursion and unions, and `keyword-rules.ts` the
// other keywords. The question cannot be decided in general, so a change that no rule covers counts as incompatible.
import type { Value } from '#base/value/value'
import { demandComparableDepth, type WorkBudget } from '../work-budget.ts'
import { type Conjunct, Flattener, type Located, listOf, type Union } from './conjuncts.ts'
import { compareKeywords } from './keyword-rules.ts'
import { type Comparer, firstProblem, nameOf, type Problem } from './rule.ts'

/** A subschema, or one of its conjuncts. */
type Part = Value | Conjunct
/** By the reader's part. */
type Verdicts = Map<Part, Problem>

/** Each level takes about twenty stack frames. */
const DEPTH_MAX = 200

export class Comparison implements Comparer {
  readonly budget: WorkBudget
  readonly isLenient: boolean
  readonly #flattener: Flattener
  /** By the writer's part. A pair that is still being compared counts as compatible, which ends recursion. */
  readonly #verdicts = new Map<Part, Verdicts>()
  /** The compatible pairs in order. When a pair fails, the later ones are forgotten, because they may have relied on it. */
  readonly #assumed: (readonly [Verdicts, Part])[] = []
  /** The branch to try first. Versions mostly keep the order of branches, which makes the search linear. */
  readonly #nextBranch = new Map<Union, number>()
  #depth = 0

  constructor(budget: WorkBudget, isLenient: boolean) {
    this.budget = budget
    this.#flattener = new Flattener(budget)
    this.isLenient = isLenient
  }

  compare(writer: Located, reader: Located, place: string): Problem {
    this.budget.spend(5)
    if (writer.schema === false || reader.schema === true) return undefined
    if (reader.schema === false) return `${nameOf(place)} is not allowed any more`
    return this.#once(writer.schema, reader.schema, () =>
      this.#compareAll(this.#flattener.flatten(writer), this.#flattener.flatten(reader), place),
    )
  }

  #once(writer: Part, reader: Part, compare: () => Problem): Problem {
    this.budget.spend(40)
    const verdicts: Verdicts = this.#verdicts.get(writer) ?? new Map()
    if (verdicts.has(reader)) return verdicts.get(reader)
    this.#verdicts.set(writer, verdicts.set(reader, undefined))
    const mark = this.#assumed.push([verdicts, reader]) - 1
    const problem = compare()
    if (problem === undefined) return undefined
    for (const [others, part] of this.#assumed.splice(mark)) others.delete(part)
    verdicts.set(reader, problem)
    return problem
  }

  /** Each conjunct of the reader must follow from one of the writer. */
  #compareAll(writers: readonly Conjunct[], readers: readonly Conjunct[], place: string): Problem {
    demandComparableDepth(++this.#depth, DEPTH_MAX)
    const problem = firstProblem(readers.entries(), ([at, reader]) =>
      unlessAny(writers, at, (writer) => this.#compareConjuncts(writer, reader, writers, place)),
    )
    this.#depth--
    return problem
  }

  #compareConjuncts(writer: Conjunct, reader: Conjunct, writers: readonly Conjunct[], place: string): Problem {
    this.budget.spend(15)
    if (writer.kind !== 'constraints') {
      const problem = this.#compareUnion(writer, reader, place)
      if (problem === undefined || reader.kind === 'constraints' || !reader.branches.some((one) => this.#isUnion(one))) return problem
      // The writer's whole union may be one branch of the reader's.
      return this.#findBranch(writers, reader, place) && problem
    }
    if (reader.kind === 'constraints') {
      const compare = (): Problem => compareKeywords({ writer, reader, writers, place, comparer: this })
      return writers.length === 1 ? this.#once(writer, reader, compare) : compare()
    }
    const types = listOf(writer.keywords['type'])
    if (types.length < 2) return this.#findBranch(writers, reader, place)
    const withType = (type: Value): readonly Conjunct[] =>
      writers.map((one) => (one === writer ? { ...writer, keywords: { ...writer.keywords, type: [type] } } : one))
    this.budget.spend(types.length * writers.length)
    return firstProblem(types, (type) => this.#findBranch(withType(type), reader, place))
  }

  #compareUnion({ kind, branches }: Union, reader: Conjunct, place: string): Problem {
    if (kind === 'anyOf' && reader.kind === 'oneOf' && branches.length > 1) return `${nameOf(place)}: anyOf has become oneOf`
    const isNarrowed = reader.kind !== 'constraints' && reader.branches.length < branches.length
    if (isNarrowed && !this.isLenient) return `${nameOf(place)}: ${kind} has lost a branch`
    return firstProblem(branches, (branch) => this.#compareAll(this.#flattener.flatten(branch), [reader], place))
  }

  #isUnion(located: Located): boolean {
    return this.#flattener.flatten(located).some(({ kind }) => kind !== 'constraints')
  }

  #findBranch(writers: readonly Conjunct[], reader: Union, place: string): Problem {
    return unlessAny(reader.branches, this.#nextBranch.get(reader) ?? 0, (branch, at) => {
      const problem = this.#compareAll(writers, this.#flattener.flatten(branch), place)
      if (problem === undefined) this.#nextBranch.set(reader, at + 1)
      return problem
    })
  }
}

/** Tries the candidates in a circle from `start`. If none is compatible, returns the problem of the first. */
function unlessAny<T>(candidates: readonly T[], start: number, problemOf: (candidate: T, at: number) => Problem): Problem {
  let first: Problem
  for (let step = 0; step < candidates.length; step++) {
    const at = (start + step) % candidates.length
    const problem = problemOf(candidates[at] as T, at)
    if (problem === undefined) return undefined
    first ??= problem
  }
  return first
}
