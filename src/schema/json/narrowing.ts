// SPDX-License-Identifier: Apache-2.0
// Checks that a later JSON Schema accepts everything that an earlier one did. This cannot be decided in general, so any change that is
// not understood counts as incompatible. Adding a property is allowed because it is so common, although an old payload could have used
// the name differently.
import { stringifyValue } from '#base/value/json'
import { canonicalJson, ValueSet } from '../canonical-json.ts'
import { compareNumbers, costOf, isInteger, isJsonNumber } from '../decimal.ts'
import { demandComparableDepth, type WorkBudget } from '../work-budget.ts'
import { typeOf } from './assertions.ts'
import { pointerSegments } from './schema-index.ts'

type JsonObject = Readonly<Record<string, unknown>>

/** Bounds that may only fall. */
const LOWER: readonly string[] = ['minimum', 'exclusiveMinimum', 'minLength', 'minItems', 'minProperties', 'minContains']
/** Bounds that may only rise. */
const UPPER: readonly string[] = ['maximum', 'exclusiveMaximum', 'maxLength', 'maxItems', 'maxProperties', 'maxContains']
/** Annotations and structural keywords, which do not constrain payloads themselves. */
const IGNORED_KEYWORDS: readonly string[] = [
  ...['id', '$id', '$schema', '$comment', '$anchor', '$defs', 'definitions', 'title', 'description', 'default', 'examples', 'deprecated'],
  ...['readOnly', 'writeOnly', 'contentEncoding', 'contentMediaType', 'contentSchema'],
]

/** Returns the first incompatibility, if any. Throws LimitExceeded. */
export const findIncompatibility = (earlier: JsonObject, later: JsonObject, budget: WorkBudget): string | undefined =>
  new Comparison(earlier, later, budget).compare(earlier, later, '')

class Comparison {
  readonly #earlierRoot: JsonObject
  readonly #laterRoot: JsonObject
  /** Schemas may contain themselves: pairs that are being compared. */
  readonly #open = new Map<unknown, Set<unknown>>()
  readonly #texts = new Map<unknown, string>()
  readonly #budget: WorkBudget
  #depth = 0

  constructor(earlierRoot: JsonObject, laterRoot: JsonObject, budget: WorkBudget) {
    this.#budget = budget
    this.#earlierRoot = earlierRoot
    this.#laterRoot = laterRoot
  }

  compare(earlierGiven: unknown, laterGiven: unknown, place: string): string | undefined {
    const earlier = resolve(earlierGiven, this.#earlierRoot, this.#budget)
    const later = resolve(laterGiven, this.#laterRoot, this.#budget)
    if (later === true || later === undefined || earlier === false) return undefined
    if (later === false) return `${nameOf(place)} is not allowed any more`
    const before = earlier === true || earlier === undefined ? {} : (earlier as JsonObject)
    const pairs = this.#open.get(before) ?? new Set()
    if (pairs.has(later)) return undefined
    demandComparableDepth(++this.#depth)
    this.#open.set(before, pairs.add(later))
    try {
      for (const [keyword, value] of this.#entriesOf(later as JsonObject)) {
        const problem = this.#compareKeyword(keyword, before, later as JsonObject, value, place)
        if (problem !== undefined) return problem
      }
      return undefined
    } finally {
      pairs.delete(later)
      this.#depth--
    }
  }

  #compareKeyword(keyword: string, earlier: JsonObject, later: JsonObject, value: unknown, place: string): string | undefined {
    const before = earlier[keyword]
    if (IGNORED_KEYWORDS.includes(keyword) || this.#isUnchanged(before, value)) return undefined
    const where = nameOf(place)
    if (LOWER.includes(keyword)) return this.#isWider(before, value, -1) ? undefined : `${where}: ${keyword} has grown`
    if (UPPER.includes(keyword)) return this.#isWider(before, value, 1) ? undefined : `${where}: ${keyword} has shrunk`
    switch (keyword) {
      case 'type':
        return compareTypes(earlier, value, where, this.#budget)
      case 'required': {
        const added = firstMissing(listOf(value), listOf(before), this.#budget)
        return added === undefined ? undefined : `${nameOf(join(place, String(added)))} has become required`
      }
      case 'enum':
      case 'const':
        return compareValues(earlier, later, where, this.#budget)
      case 'properties':
        return this.#compareProperties(earlier, value as JsonObject, place)
      case 'additionalProperties':
        return this.#compareOthers(earlier, later, place)
      case 'items':
      case 'contains':
      case 'propertyNames':
        return this.compare(before, value, join(place, keyword === 'items' ? '[]' : keyword))
      case 'anyOf':
      case 'oneOf':
        return this.#compareBranches(before, value, `${where}: ${keyword}`)
      case 'allOf':
      case 'prefixItems':
        return this.#compareInOrder(listOf(before), listOf(value), `${where}: ${keyword}`)
      case 'uniqueItems':
        return value === false ? undefined : `${where}: uniqueItems is new`
      default:
        return `${where}: ${keyword} ${before === undefined ? 'is new' : 'has changed'}`
    }
  }

  #entriesOf(object: JsonObject): readonly (readonly [string, unknown])[] {
    const entries = Object.entries(object)
    this.#budget.spend(10 + 20 * entries.length)
    return entries
  }

  /** Equal text may still mean something else if it has a reference, whose target may have changed. */
  #isUnchanged(before: unknown, now: unknown): boolean {
    if (before === undefined) return false
    const text = this.#textOf(now)
    this.#budget.spend(5 + (text.length >> 3))
    return text === this.#textOf(before) && !text.includes('"$ref"')
  }

  #textOf(value: unknown): string {
    const text = this.#texts.get(value) ?? canonicalJson(value, this.#budget)
    this.#texts.set(value, text)
    return text
  }

  /** In draft 4 `exclusiveMinimum` and `exclusiveMaximum` are booleans, and false excludes nothing. */
  #isWider(before: unknown, now: unknown, direction: 1 | -1): boolean {
    return now === false || (isJsonNumber(before) && isJsonNumber(now) && direction * compareNumbers(now, before, this.#budget) >= 0)
  }

  #compareProperties(earlier: JsonObject, properties: JsonObject, place: string): string | undefined {
    const before = (earlier['properties'] ?? {}) as JsonObject
    for (const [name, schema] of this.#entriesOf(properties)) {
      const problem = Object.hasOwn(before, name) ? this.compare(before[name], schema, join(place, name)) : undefined
      if (problem !== undefined) return problem
    }
    return undefined
  }

  /** Properties that the later schema does not name. */
  #compareOthers(earlier: JsonObject, later: JsonObject, place: string): string | undefined {
    const now = (later['properties'] ?? {}) as JsonObject
    const gone = this.#entriesOf((earlier['properties'] ?? {}) as JsonObject).filter(([name]) => !Object.hasOwn(now, name))
    for (const [name, schema] of gone) {
      const problem = this.compare(schema, later['additionalProperties'], join(place, name))
      if (problem !== undefined) return problem
    }
    return this.compare(earlier['additionalProperties'], later['additionalProperties'], join(place, 'another property'))
  }

  /** Every earlier branch must be accepted by some later branch. */
  #compareBranches(before: unknown, now: unknown, where: string): string | undefined {
    const isTaken = (branch: unknown): boolean => listOf(now).some((other) => this.compare(branch, other, '') === undefined)
    if (before === undefined) return `${where} is new`
    return listOf(before).every(isTaken) ? undefined : `${where} has lost a branch`
  }

  #compareInOrder(before: readonly unknown[], now: readonly unknown[], where: string): string | undefined {
    if (now.length > before.length) return `${where} has grown`
    for (const [at, schema] of now.entries()) {
      const problem = this.compare(before[at], schema, `${where}[${at}]`)
      if (problem !== undefined) return problem
    }
    return undefined
  }
}

function compareTypes(earlier: JsonObject, now: unknown, where: string, budget: WorkBudget): string | undefined {
  const types = listOf(now)
  const before =
    earlier['type'] === undefined
      ? listOf(earlier['enum'] ?? earlier['const']).map((value) => narrowestType(value, budget))
      : listOf(earlier['type'])
  budget.spend(before.length * types.length)
  if (before.length === 0) return `${where} had any type`
  const lost = before.find((type) => !types.includes(type) && !(type === 'integer' && types.includes('number')))
  return lost === undefined ? undefined : `${where} can't be of type ${lost} any more`
}

function compareValues(earlier: JsonObject, later: JsonObject, where: string, budget: WorkBudget): string | undefined {
  const valuesOf = (schema: JsonObject): readonly unknown[] | undefined =>
    schema['const'] === undefined ? (schema['enum'] as readonly unknown[] | undefined) : [schema['const']]
  const [before, now] = [valuesOf(earlier), valuesOf(later) ?? []]
  if (before === undefined) return `${where} had any value`
  const lost = firstMissing(before, now, budget)
  return lost === undefined ? undefined : `${where} can't be ${stringifyValue(lost)} any more`
}

/** Follows references within the schema. What can't be followed stays as it is, and counts when it differs. */
function resolve(schema: unknown, root: JsonObject, budget: WorkBudget): unknown {
  budget.spend(5)
  let found = schema
  for (let steps = 0; steps < 10; steps++) {
    const reference = typeof found === 'object' && found !== null ? (found as JsonObject)['$ref'] : undefined
    if (typeof reference !== 'string' || !reference.startsWith('#')) return found
    let target: unknown = root
    budget.spend(20 + 5 * reference.length)
    for (const name of pointerSegments(reference.slice(1))) target = (target as JsonObject | undefined)?.[name]
    if (target === undefined) return found
    found = target
  }
  return found
}

function firstMissing(wanted: readonly unknown[], available: readonly unknown[], budget: WorkBudget): unknown {
  const set = new ValueSet(available, budget)
  return wanted.find((value) => !set.has(value, budget))
}

function narrowestType(value: unknown, budget: WorkBudget): string {
  if (!isJsonNumber(value)) return typeOf(value)
  budget.spend(costOf(value))
  return isInteger(value) ? 'integer' : 'number'
}

const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : value === undefined ? [] : [value])
const join = (place: string, name: string): string => (place === '' ? name : `${place}.${name}`)
const nameOf = (place: string): string => (place === '' ? 'the payload' : place)
