// SPDX-License-Identifier: Apache-2.0
// The properties of a JSON Schema, also behind `$ref`, `allOf`, `anyOf` and `oneOf`.
import { toBigInt } from '#base/value/number'
import { isValueObject, type Value } from '#base/value/value'
import { isJsonNumber } from '../decimal.ts'
import { commonType, type Members, type MemberType } from '../members.ts'
import { LimitExceeded, WorkBudget } from '../work-budget.ts'
import { type Constraints, childOf, Flattener, type Located, listOf } from './conjuncts.ts'

/** How deeply unions may nest. They can refer to themselves. */
const UNION_DEPTH_MAX = 4

const BY_KEYWORD: ReadonlyMap<Value, MemberType> = new Map([
  ['boolean', 'boolean'],
  ['integer', 'long'],
  ['number', 'double'],
  ['string', 'string'],
])

/** A schema that exceeds the work budget has the members that were found until then. */
export function jsonMembers(root: Located): Members {
  const flattener = new Flattener(new WorkBudget())
  const found = new Map<string, MemberType[]>()
  try {
    for (const [name, property] of propertiesOf(flattener, root, 0))
      found.set(name, [...(found.get(name) ?? []), ...(typesOf(flattener, property, 0) ?? [])])
  } catch (error) {
    if (!(error instanceof LimitExceeded)) throw error
  }
  return new Map(Array.from(found, ([name, types]) => [name, commonType(types)]))
}

function* propertiesOf(flattener: Flattener, schema: Located, depth: number): Generator<readonly [string, Located], void> {
  for (const conjunct of flattener.flatten(schema)) {
    if (conjunct.kind === 'constraints') {
      const { properties } = conjunct.keywords
      if (isValueObject(properties)) for (const [name, child] of Object.entries(properties)) yield [name, childOf(conjunct.source, child)]
    } else if (depth < UNION_DEPTH_MAX) for (const branch of conjunct.branches) yield* propertiesOf(flattener, branch, depth + 1)
  }
}

/** The types besides null, by the first conjunct that limits them. Undefined if none does. */
function typesOf(flattener: Flattener, schema: Located, depth: number): readonly MemberType[] | undefined {
  for (const conjunct of flattener.flatten(schema)) {
    if (conjunct.kind === 'constraints') {
      const types = ownTypesOf(conjunct)
      if (types !== undefined) return types
    } else if (depth < UNION_DEPTH_MAX) {
      const branches = conjunct.branches.map((branch) => typesOf(flattener, branch, depth + 1))
      if (branches.every((types) => types !== undefined)) return branches.flat()
    }
  }
  return undefined
}

function ownTypesOf({ keywords: { type, enum: values }, source: { schema } }: Constraints): readonly MemberType[] | undefined {
  if (type === undefined) return values === undefined ? undefined : listOf(values).flatMap(typeOfConstant)
  const isTime = isValueObject(schema) && schema['format'] === 'date-time'
  return listOf(type).flatMap((name) =>
    name === 'null' ? [] : name === 'string' && isTime ? 'timestamp' : (BY_KEYWORD.get(name) ?? 'json'),
  )
}

function typeOfConstant(value: Value): readonly MemberType[] {
  if (isJsonNumber(value)) return [toBigInt(value) === undefined ? 'double' : 'long']
  return value === null ? [] : [BY_KEYWORD.get(typeof value) ?? 'json']
}
