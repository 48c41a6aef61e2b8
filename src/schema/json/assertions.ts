// SPDX-License-Identifier: Apache-2.0
// The keywords of JSON Schema that test a value directly. Each pays for any work that grows with the value or the schema.
import { parseIpAddress } from '#base/ip-network'
import { parseRfc3339 } from '#base/text/rfc3339'
import { numberText } from '#base/value/number'
import { isValueObject, type Value } from '#base/value/value'
import { areDistinct, ValueSet } from '../canonical-json.ts'
import { approximate, compareNumbers, costOf, isInteger, isJsonNumber, type JsonNumber, multiplesOf, simplified } from '../decimal.ts'
import type { Check, Evaluation } from './evaluation.ts'
import { forArrays, forObjects, type KeywordCompiler, matches } from './keyword.ts'

/** Other formats are annotations. */
const FORMATS: ReadonlyMap<string, (text: string) => boolean> = new Map<string, (text: string) => boolean>([
  ['date-time', (text) => parseRfc3339(text) !== undefined],
  ['date', (text) => parseRfc3339(`${text}T00:00:00Z`) !== undefined],
  ['time', (text) => parseRfc3339(`2000-01-01T${text}`) !== undefined],
  ['uuid', (text) => /^[\da-f]{8}-[\da-f]{4}-[\da-f]{4}-[\da-f]{4}-[\da-f]{12}$/i.test(text)],
  ['ipv4', (text) => !text.includes(':') && parseIpAddress(text) !== undefined],
  ['ipv6', (text) => text.includes(':') && parseIpAddress(text) !== undefined],
  ['email', (text) => /^[^\s@]+@[^\s@]+$/.test(text)],
  ['uri', (text) => /^[a-z][a-z\d+.-]*:\S*$/i.test(text)],
])

/** Never 'integer'. */
export function typeOf(value: unknown): string {
  if (typeof value !== 'object') return typeof value
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'array'
  return isJsonNumber(value) ? 'number' : 'object'
}

export function allowedValues(values: ValueSet, message = 'must be equal to one of the allowed values'): Check {
  return (value, { budget }) => (values.has(value, budget) ? undefined : message)
}

export function requiredProperties(names: readonly string[]): Check {
  return forObjects((object, { budget }) => {
    budget.spend(2 * names.length)
    for (const name of names) if (!Object.hasOwn(object, name)) return `must have required property '${name}'`
    return undefined
  })
}

function bound(operator: '<' | '>', limit: JsonNumber, isExclusive: boolean): Check {
  const message = `must be ${operator}${isExclusive ? '' : '='} ${numberText(limit)}`
  const direction = operator === '>' ? 1 : -1
  const simple = simplified(limit)
  return (value, { budget }) => {
    if (!isJsonNumber(value)) return undefined
    const order = direction * compareNumbers(value, simple, budget)
    return order > 0 || (order === 0 && !isExclusive) ? undefined : message
  }
}

/** Undefined for a value of another type. */
type SizeOf = (value: Value, run: Evaluation) => number | undefined

const itemCount: SizeOf = (value) => (Array.isArray(value) ? value.length : undefined)
const memberCount: SizeOf = (value, run) => (isValueObject(value) ? run.namesOf(value).length : undefined)
const codePointCount: SizeOf = (value, { budget }) => {
  if (typeof value !== 'string') return undefined
  budget.spend(value.length >> 2)
  let count = 0
  for (let at = 0; at < value.length; count++) at += (value.codePointAt(at) as number) > 0xffff ? 2 : 1
  return count
}

const sizeLimit =
  (excess: 'more' | 'fewer', unit: string, sizeOf: SizeOf): KeywordCompiler =>
  (argument: JsonNumber) => {
    const limit = approximate(argument)
    const message = `must NOT have ${excess} than ${limit} ${unit}`
    return (value, run) => {
      const size = sizeOf(value, run) ?? limit
      return (excess === 'more' ? size > limit : size < limit) ? message : undefined
    }
  }

export const ASSERTIONS: Readonly<Record<string, KeywordCompiler>> = {
  type: (argument: string | readonly string[], context) => {
    // `nullable` comes from OpenAPI.
    const types = [...new Set([argument, context.sibling('nullable') === true ? 'null' : []].flat())]
    const allowsInteger = types.includes('integer')
    const message = `must be ${argument}`
    return (value, { budget }) => {
      if (types.includes(typeOf(value))) return undefined
      if (!allowsInteger || !isJsonNumber(value)) return message
      budget.spend(costOf(value))
      return isInteger(value) ? undefined : message
    }
  },
  const: (constant: Value) => allowedValues(new ValueSet([constant]), 'must be equal to constant'),
  enum: (values: readonly Value[]) => allowedValues(new ValueSet(values)),

  maximum: (limit: JsonNumber, context) => bound('<', limit, context.sibling('exclusiveMaximum') === true),
  minimum: (limit: JsonNumber, context) => bound('>', limit, context.sibling('exclusiveMinimum') === true),
  exclusiveMaximum: (limit: JsonNumber | boolean) => (isJsonNumber(limit) ? bound('<', limit, true) : undefined),
  exclusiveMinimum: (limit: JsonNumber | boolean) => (isJsonNumber(limit) ? bound('>', limit, true) : undefined),
  multipleOf: (divisor: JsonNumber) => {
    const isMultiple = multiplesOf(divisor)
    const message = `must be multiple of ${numberText(divisor)}`
    return (value, { budget }) => (!isJsonNumber(value) || isMultiple(value, budget) ? undefined : message)
  },

  maxLength: sizeLimit('more', 'characters', codePointCount),
  minLength: sizeLimit('fewer', 'characters', codePointCount),
  pattern: (pattern: string, context) => {
    const regex = context.regex(pattern)
    return (value, { budget }) =>
      typeof value !== 'string' || matches(regex, value, budget) ? undefined : `must match pattern "${pattern}"`
  },
  format: (format: string) => {
    const isValid = FORMATS.get(format)
    if (isValid === undefined) return undefined
    return (value, { budget }) => {
      if (typeof value !== 'string') return undefined
      budget.spend((format.startsWith('ipv') ? 8 : 1) * (20 + (value.length >> 1)))
      return isValid(value) ? undefined : `must match format "${format}"`
    }
  },

  maxItems: sizeLimit('more', 'items', itemCount),
  minItems: sizeLimit('fewer', 'items', itemCount),
  uniqueItems: (isRequired: boolean) =>
    forArrays((items, { budget }) => (isRequired && !areDistinct(items, budget) ? 'must NOT have duplicate items' : undefined)),

  maxProperties: sizeLimit('more', 'properties', memberCount),
  minProperties: sizeLimit('fewer', 'properties', memberCount),
  required: requiredProperties,
}
