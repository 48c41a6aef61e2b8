// SPDX-License-Identifier: Apache-2.0
// The keywords of JSON Schema that apply subschemas to a value, its items or its members.
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import { ValueSet } from '../canonical-json.ts'
import { approximate, type JsonNumber } from '../decimal.ts'
import { allowedValues, requiredProperties } from './assertions.ts'
import type { Check, Evaluated, Evaluation, Subschema, Violation } from './evaluation.ts'
import { forArrays, forObjects, type KeywordCompiler, type KeywordContext, matches } from './keyword.ts'

function firstViolation<T>(items: readonly T[], check: (item: T, index: number) => Violation | undefined): Violation | undefined {
  for (let index = 0; index < items.length; index++) {
    const violation = check(items[index] as T, index)
    if (violation !== undefined) return violation
  }
  return undefined
}

const inPlace =
  (schema: Subschema): Check =>
  (value, run, evaluated) =>
    run.apply(schema, value, evaluated)

function dynamicReference(uri: string, context: KeywordContext): Check {
  const target = context.reference(uri)
  const [, name = ''] = uri.split('#')
  if (target.dynamicAnchors?.get(name) !== target) return inPlace(target)
  return (value, run, evaluated) => run.apply(run.dynamicTarget(name) ?? target, value, evaluated)
}

/** Branches of the form {"const": 1, "title": "Idle"} are the usual way to document an enum: one lookup replaces trying them all. */
function documentedEnum(branches: readonly Value[]): Check | undefined {
  const isConstant = (branch: Value): branch is ValueObject =>
    isValueObject(branch) && 'const' in branch && Object.keys(branch).every((name) => ['const', 'title', 'description'].includes(name))
  if (!branches.every(isConstant)) return undefined
  const values = new ValueSet(branches.map((branch) => branch['const']))
  return values.size === branches.length ? allowedValues(values) : undefined
}

function alternatives(schemas: readonly Value[], context: KeywordContext, isExclusive: boolean): Check {
  const branches = schemas.map(context.subschema)
  return (value, run, evaluated) => {
    let first: Violation | undefined
    let isMatched = false
    for (const branch of branches) {
      const violation = run.apply(branch, value, evaluated)
      first ??= violation
      if (violation !== undefined) continue
      if (isExclusive && isMatched) return 'must match exactly one schema in oneOf'
      isMatched = true
      if (!isExclusive && evaluated === undefined) break
    }
    return isMatched ? undefined : first
  }
}

function tuple(schemas: readonly Value[], context: KeywordContext): Check {
  const prefix = schemas.map(context.subschema)
  return forArrays((items, run, evaluated) =>
    firstViolation(prefix.slice(0, items.length), (schema, index) => run.descend(schema, index, items[index], evaluated)),
  )
}

function itemsAfter(prefix: Value | undefined, schema: Subschema): Check {
  const start = Array.isArray(prefix) ? prefix.length : 0
  return forArrays((items, run, evaluated) =>
    firstViolation(items, (item, index) => (index < start ? undefined : run.descend(schema, index, item, evaluated))),
  )
}

function remainingProperties(
  kind: 'additional' | 'unevaluated',
  argument: Value,
  context: KeywordContext,
  isCovered: (name: string, run: Evaluation, evaluated: Evaluated | undefined) => boolean,
): Check {
  const schema = context.subschema(argument)
  const isForbidden = argument === false
  return forObjects((object, run, evaluated) =>
    firstViolation(run.namesOf(object), (name) => {
      if (isCovered(name, run, evaluated)) return undefined
      return isForbidden ? `must NOT have ${kind} properties: ${name}` : run.descend(schema, name, object[name], evaluated)
    }),
  )
}

function dependencies(argument: ValueObject, context: KeywordContext): Check {
  const rules = Object.entries(argument).map(([name, rule]) => ({
    name,
    check: Array.isArray(rule) ? requiredProperties(rule) : inPlace(context.subschema(rule)),
  }))
  return forObjects((object, run, evaluated) => {
    run.budget.spend(2 * rules.length)
    return firstViolation(rules, ({ name, check }) => (Object.hasOwn(object, name) ? check(object, run, evaluated) : undefined))
  })
}

/** Up to this many declared properties are looked up in the payload. With more, the payload's members are looked up in the schema. */
const PROBED_PROPERTIES_MAX = 16

/** In the order of evaluation: `unevaluatedItems` and `unevaluatedProperties` depend on all others. */
export const APPLICATORS: Readonly<Record<string, KeywordCompiler>> = {
  $ref: (uri: string, context) => inPlace(context.reference(uri)),
  $dynamicRef: dynamicReference,
  $recursiveRef: dynamicReference,
  not: (argument: Value, context) => {
    const schema = context.subschema(argument)
    return (value, run) => (run.apply(schema, value) === undefined ? 'must NOT be valid' : undefined)
  },
  anyOf: (schemas: readonly Value[], context) => documentedEnum(schemas) ?? alternatives(schemas, context, false),
  oneOf: (schemas: readonly Value[], context) => documentedEnum(schemas) ?? alternatives(schemas, context, true),
  allOf: (argument: readonly Value[], context) => {
    const schemas = argument.map(context.subschema)
    return (value, run, evaluated) => firstViolation(schemas, (schema) => run.apply(schema, value, evaluated))
  },
  if: (argument: Value, context) => {
    const condition = context.subschema(argument)
    const ifValid = context.subschema(context.sibling('then') ?? true)
    const ifInvalid = context.subschema(context.sibling('else') ?? true)
    return (value, run, evaluated) =>
      run.apply(run.apply(condition, value, evaluated) === undefined ? ifValid : ifInvalid, value, evaluated)
  },

  prefixItems: tuple,
  items: (argument: Value, context) =>
    Array.isArray(argument) ? tuple(argument, context) : itemsAfter(context.sibling('prefixItems'), context.subschema(argument)),
  additionalItems: (argument: Value, context) => {
    const prefix = context.sibling('items')
    return Array.isArray(prefix) ? itemsAfter(prefix, context.subschema(argument)) : undefined
  },
  contains: (argument: Value, context) => {
    const schema = context.subschema(argument)
    const min = approximate((context.sibling('minContains') ?? 1) as JsonNumber)
    const max = approximate((context.sibling('maxContains') ?? Number.POSITIVE_INFINITY) as JsonNumber)
    const message = `must contain at least ${min}${Number.isFinite(max) ? ` and no more than ${max}` : ''} valid item(s)`
    return forArrays((items, run, evaluated) => {
      const enough = evaluated === undefined && max >= items.length ? min : items.length
      let count = 0
      for (let index = 0; index < items.length && count < enough; index++)
        if (run.descend(schema, index, items[index], evaluated) === undefined) count++
      return count >= min && count <= max ? undefined : message
    })
  },

  propertyNames: (argument: Value, context) => {
    const schema = context.subschema(argument)
    return forObjects((object, run) => firstViolation(run.namesOf(object), (name) => run.descend(schema, name, name, undefined)))
  },
  additionalProperties: (argument: Value, context) => {
    const declared = new Set(Object.keys(context.sibling('properties') ?? {}))
    const patterns = Object.keys(context.sibling('patternProperties') ?? {}).map(context.regex)
    const isDeclared = (name: string, { budget }: Evaluation): boolean =>
      declared.has(name) || patterns.some((regex) => matches(regex, name, budget))
    return remainingProperties('additional', argument, context, isDeclared)
  },
  dependencies,
  dependentRequired: dependencies,
  dependentSchemas: dependencies,
  properties: (argument: ValueObject, context) => {
    const schemas = new Map(Object.entries(argument).map(([name, schema]) => [name, context.subschema(schema)]))
    const probed = schemas.size <= PROBED_PROPERTIES_MAX ? [...schemas.keys()] : undefined
    return forObjects((object, run, evaluated) =>
      firstViolation(probed ?? run.namesOf(object), (name) => {
        run.budget.spend(2)
        const schema = Object.hasOwn(object, name) ? schemas.get(name) : undefined
        return schema && run.descend(schema, name, object[name], evaluated)
      }),
    )
  },
  patternProperties: (argument: ValueObject, context) => {
    const rules = Object.entries(argument).map(([pattern, rule]) => ({ regex: context.regex(pattern), schema: context.subschema(rule) }))
    return forObjects((object, run, evaluated) =>
      firstViolation(run.namesOf(object), (name) =>
        firstViolation(rules, ({ regex, schema }) =>
          matches(regex, name, run.budget) ? run.descend(schema, name, object[name], evaluated) : undefined,
        ),
      ),
    )
  },

  unevaluatedItems: (argument: Value, context) => {
    const schema = context.subschema(argument)
    return forArrays((items, run, evaluated) =>
      firstViolation(items, (item, index) => (evaluated?.has(index) ? undefined : run.descend(schema, index, item, evaluated))),
    )
  },
  unevaluatedProperties: (argument: Value, context) =>
    remainingProperties('unevaluated', argument, context, (name, _run, evaluated) => evaluated?.has(name) === true),
}
