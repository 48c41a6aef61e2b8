// SPDX-License-Identifier: Apache-2.0
// For each keyword of a reader's JSON Schema, what the writer's must guarantee.
import { stringifyValue } from '#base/value/json'
import { isValueObject, type Value } from '#base/value/value'
import { ValueSet } from '../canonical-json.ts'
import { compareNumbers, costOf, isInteger, isJsonNumber, multiplesOf } from '../decimal.ts'
import type { WorkBudget } from '../work-budget.ts'
import { typeOf } from './assertions.ts'
import { childOf, listOf } from './conjuncts.ts'
import { compareItems, compareProperties, memberOf, namesIn } from './content-models.ts'
import { compareChildren, firstProblem, join, nameOf, type Pair, type Problem } from './rule.ts'

/** `before` and `now` are the keyword's values in the writer and the reader. */
type Rule = (pair: Pair, keyword: string, before: Value | undefined, now: Value) => Problem

const changed: Rule = ({ place }, keyword, before) => `${nameOf(place)}: ${keyword} ${before === undefined ? 'is new' : 'has changed'}`

const unchanged: Rule = (pair, keyword, before, now) => {
  pair.comparer.budget.spend(typeof now === 'string' ? now.length >> 4 : 0)
  return before === now || now === false ? undefined : changed(pair, keyword, before, now)
}

/** In draft 4 `exclusiveMinimum` and `exclusiveMaximum` are booleans, and false excludes nothing. */
const bound =
  (direction: 1 | -1): Rule =>
  ({ place, comparer }, keyword, before, now) => {
    const isWider =
      isJsonNumber(before) && isJsonNumber(now)
        ? direction * compareNumbers(now, before, comparer.budget) >= 0
        : now === false || now === before
    return isWider ? undefined : `${nameOf(place)}: ${keyword} has ${direction < 0 ? 'grown' : 'shrunk'}`
  }

const multiple: Rule = (pair, keyword, before, now) => {
  const { budget } = pair.comparer
  if (!isJsonNumber(before) || !isJsonNumber(now)) return changed(pair, keyword, before, now)
  budget.spend(20 + 10 * costOf(now))
  return multiplesOf(now)(before, budget) ? undefined : changed(pair, keyword, before, now)
}

const types: Rule = ({ writer, place, comparer }, _, before, now) => {
  const values = comparer.isLenient ? writer.keywords['enum'] : undefined
  if (before === undefined && values === undefined) return `${nameOf(place)} had any type`
  const written = before === undefined ? listOf(values).map((value) => narrowestType(value, comparer.budget)) : listOf(before)
  const lost = written.find((type) => !listOf(now).some((other) => isSubtype(type, other)))
  return lost === undefined ? undefined : `${nameOf(place)} can't be of type ${lost} any more`
}

const values: Rule = ({ place, comparer }, _, before, now) => {
  if (before === undefined) return `${nameOf(place)} had any value`
  const [lost] = missing(before, now, comparer.budget)
  return lost === undefined ? undefined : `${nameOf(place)} can't be ${stringifyValue(lost)} any more`
}

/** A reader fills in the default of a property that the writer omitted. */
const required: Rule = ({ reader, place, comparer }, _, before, now) =>
  firstProblem(missing(now, before, comparer.budget), (name) => {
    const property = memberOf(reader, 'properties', String(name))
    return isValueObject(property) && 'default' in property ? undefined : `${join(place, String(name))} has become required`
  })

const dependencies: Rule = (pair, keyword) =>
  firstProblem(namesIn(pair.reader, keyword, pair.comparer.budget), (name) => {
    const [before, now = true] = [memberOf(pair.writer, keyword, name), memberOf(pair.reader, keyword, name)]
    if (before !== undefined && !Array.isArray(before) && !Array.isArray(now)) return compareChildren(pair, before, now, pair.place)
    const isKept = Array.isArray(before) && missing(now, before, pair.comparer.budget).length === 0
    return isKept ? undefined : changed(pair, `${keyword} of ${name}`, before, now)
  })

const covariant: Rule = (pair, keyword, before, now) =>
  before === undefined ? changed(pair, keyword, before, now) : compareChildren(pair, before, now, join(pair.place, keyword))

const contravariant: Rule = (pair, keyword, before, now) => {
  const { writer, reader, place, comparer } = pair
  const isNarrower =
    before !== undefined && comparer.compare(childOf(reader.source, now), childOf(writer.source, before), place) === undefined
  return isNarrower ? undefined : changed(pair, keyword, before, now)
}

const invariant: Rule = (...given) => covariant(...given) ?? contravariant(...given)

/** The type of the values that the keywords constrain, the keywords, and their rule. Any other keyword must not change. */
const TABLE: readonly (readonly [string | undefined, string, Rule])[] = [
  [undefined, 'type', types],
  [undefined, 'enum', values],
  [undefined, 'not', contravariant],
  [undefined, 'if', invariant],
  [undefined, 'then else', covariant],
  ['number', 'minimum exclusiveMinimum', bound(-1)],
  ['number', 'maximum exclusiveMaximum', bound(1)],
  ['number', 'multipleOf', multiple],
  ['string', 'minLength', bound(-1)],
  ['string', 'maxLength', bound(1)],
  ['string', 'pattern format', unchanged],
  ['array', 'minItems minContains', bound(-1)],
  ['array', 'maxItems maxContains', bound(1)],
  ['array', 'uniqueItems', unchanged],
  ['array', 'contains', covariant],
  ['array', 'items prefixItems additionalItems unevaluatedItems', compareItems],
  ['object', 'minProperties', bound(-1)],
  ['object', 'maxProperties', bound(1)],
  ['object', 'required', required],
  ['object', 'propertyNames', covariant],
  ['object', 'dependencies dependentRequired dependentSchemas', dependencies],
  ['object', 'properties patternProperties additionalProperties unevaluatedProperties', compareProperties],
]
const RULES: ReadonlyMap<string, { readonly type: string | undefined; readonly rule: Rule }> = new Map(
  TABLE.flatMap(([type, keywords, rule]) => keywords.split(' ').map((keyword) => [keyword, { type, rule }] as const)),
)

export function compareKeywords(pair: Pair): Problem {
  const { writer, reader, comparer } = pair
  const written = writer.keywords['type']
  const models = new Set<Rule>()
  return firstProblem(Object.entries(reader.keywords), ([keyword, now]) => {
    comparer.budget.spend(10)
    const { type, rule = unchanged } = RULES.get(keyword) ?? {}
    const applies = type === undefined || written === undefined || listOf(written).some((one) => isSubtype(one, type))
    if (!applies || models.has(rule)) return undefined
    // One call covers all keywords of a content model.
    if (rule === compareItems || rule === compareProperties) models.add(rule)
    return rule(pair, keyword, writer.keywords[keyword], now)
  })
}

const isSubtype = (type: Value, other: Value): boolean => type === other || (type === 'integer' && other === 'number')

function missing(wanted: Value, available: Value | undefined, budget: WorkBudget): readonly Value[] {
  const set = new ValueSet(listOf(available), budget)
  return listOf(wanted).filter((value) => !set.has(value, budget))
}

function narrowestType(value: Value, budget: WorkBudget): string {
  budget.spend(5 + (isJsonNumber(value) ? costOf(value) : 0))
  return isJsonNumber(value) && isInteger(value) ? 'integer' : typeOf(value)
}
