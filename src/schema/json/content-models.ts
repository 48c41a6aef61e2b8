// SPDX-License-Identifier: Apache-2.0
// Compares the properties of objects and the items of arrays. A member that one schema does not declare falls under that schema's
// content model: open (any value), closed (none), or partially open (patterns, or a schema for the rest).
import { LinearRegex } from '#base/text/linear-regex'
import type { Value, ValueObject } from '#base/value/value'
import type { WorkBudget } from '../work-budget.ts'
import { type Constraints, listOf } from './conjuncts.ts'
import { matches } from './keyword.ts'
import { compareChildren, firstProblem, join, type Pair, type Problem } from './rule.ts'

const OPEN_MODEL =
  'is declared only by the reader, and the writer has an open content model: use "additionalProperties": false, or the compatibilityPolicy LENIENT'

export function memberOf({ keywords }: Constraints, keyword: string, name: string): Value | undefined {
  const members = keywords[keyword] as ValueObject | undefined
  return members !== undefined && Object.hasOwn(members, name) ? members[name] : undefined
}

export function namesIn({ keywords }: Constraints, keyword: string, budget: WorkBudget): readonly string[] {
  const names = Object.keys(keywords[keyword] ?? {})
  budget.spend(5 + 10 * names.length)
  return names
}

class ObjectModel {
  readonly #constraints: Constraints
  readonly #budget: WorkBudget
  readonly #regexes = new Map<string, LinearRegex | undefined>()
  readonly names: readonly string[]
  readonly patterns: readonly string[]
  readonly rest: Value

  constructor(constraints: Constraints, budget: WorkBudget) {
    this.#constraints = constraints
    this.#budget = budget
    this.names = namesIn(constraints, 'properties', budget)
    this.patterns = namesIn(constraints, 'patternProperties', budget)
    this.rest = constraints.keywords['additionalProperties'] ?? constraints.keywords['unevaluatedProperties'] ?? true
  }

  ofPattern(pattern: string): Value {
    return memberOf(this.#constraints, 'patternProperties', pattern) ?? this.rest
  }

  /** The subschemas that may apply to a property. A pattern that cannot be evaluated may match or not. */
  ofProperty(name: string): readonly Value[] {
    const declared = memberOf(this.#constraints, 'properties', name)
    if (declared !== undefined) return [declared]
    const verdicts = this.patterns.map((pattern) => this.#matches(pattern, name))
    const schemas = this.patterns.filter((_, at) => verdicts[at] !== false).map((pattern) => this.ofPattern(pattern))
    return verdicts.includes(true) ? schemas : [...schemas, this.rest]
  }

  /** The declared properties that a pattern may match. */
  namesMatching(pattern: string): readonly string[] {
    return this.names.filter((name) => this.#matches(pattern, name) !== false)
  }

  #matches(pattern: string, name: string): boolean | undefined {
    this.#budget.spend(5)
    if (!this.#regexes.has(pattern)) {
      this.#budget.spend(5000 + 20 * pattern.length)
      this.#regexes.set(pattern, LinearRegex.compile(pattern))
    }
    const regex = this.#regexes.get(pattern)
    return regex && matches(regex, name, this.#budget)
  }
}

export function compareProperties(pair: Pair): Problem {
  const { writer, reader, place, comparer } = pair
  const [before, now] = [new ObjectModel(writer, comparer.budget), new ObjectModel(reader, comparer.budget)]
  const compareProperty = (name: string, schemas = now.ofProperty(name)): Problem =>
    firstProblem(before.ofProperty(name), (written) =>
      firstProblem(schemas, (read) => compareChildren(pair, written, read, join(place, name))),
    )
  const compareDeclared = (name: string): Problem => {
    if (isDeclaredByWriter(pair, name)) return compareProperty(name)
    const problem = comparer.isLenient ? undefined : compareProperty(name)
    return problem !== undefined && before.rest === true ? `${join(place, name)} ${OPEN_MODEL}` : problem
  }
  const comparePattern = (pattern: string): Problem => {
    const captured = memberOf(writer, 'patternProperties', pattern) === undefined ? before.namesMatching(pattern) : []
    return (
      compareChildren(pair, before.ofPattern(pattern), now.ofPattern(pattern), join(place, `/${pattern}/`)) ??
      firstProblem(captured, (name) => compareProperty(name, [now.ofPattern(pattern)]))
    )
  }
  return (
    firstProblem(new Set([...before.names, ...now.names]), compareDeclared) ??
    firstProblem(new Set([...before.patterns, ...now.patterns]), comparePattern) ??
    compareChildren(pair, before.rest, now.rest, join(place, 'another property'))
  )
}

function isDeclaredByWriter({ writers, comparer }: Pair, name: string): boolean {
  comparer.budget.spend(2 * writers.length)
  return writers.some((one) => one.kind === 'constraints' && memberOf(one, 'properties', name) !== undefined)
}

export function compareItems(pair: Pair): Problem {
  const [before, now] = [arrayModelOf(pair.writer), arrayModelOf(pair.reader)]
  const longer = before.tuple.length > now.tuple.length ? before.tuple : now.tuple
  return (
    firstProblem(longer.keys(), (at) =>
      compareChildren(pair, before.tuple[at] ?? before.rest, now.tuple[at] ?? now.rest, join(pair.place, `[${at}]`)),
    ) ??
    compareChildren(pair, before.rest, now.rest, join(pair.place, '[]')) ??
    compareChildren(pair, before.ignored, now.ignored, join(pair.place, 'additionalItems'))
  )
}

interface ArrayModel {
  readonly tuple: readonly Value[]
  readonly rest: Value | undefined
  /** `additionalItems` without a tuple constrains nothing, but Confluent's registry compares it. */
  readonly ignored?: Value | undefined
}

function arrayModelOf({ keywords }: Constraints): ArrayModel {
  const { items, prefixItems, additionalItems, unevaluatedItems } = keywords
  if (Array.isArray(items)) return { tuple: items, rest: additionalItems ?? unevaluatedItems }
  return { tuple: listOf(prefixItems), rest: items ?? unevaluatedItems, ignored: additionalItems }
}
