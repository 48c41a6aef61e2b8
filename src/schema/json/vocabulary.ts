// SPDX-License-Identifier: Apache-2.0
// The drafts of JSON Schema, their keywords, and the values that each keyword takes.
//
// Schemas often omit `$schema` or mix drafts, so forms that cannot be misread are valid in every draft: an array as `items`, a boolean as `exclusiveMinimum`,
// `dependencies`, `const`.
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import { compareNumbers, isInteger, isJsonNumber } from '../decimal.ts'

export type Draft = 4 | 7 | 2019 | 2020

/** By a part of `$schema`. Draft 6 is a subset of draft 7, and the address without a version means the latest. */
const DRAFTS: readonly (readonly [string, Draft])[] = [
  ['draft-04', 4],
  ['draft-05', 4],
  ['draft-06', 7],
  ['draft-07', 7],
  ['2019-09', 2019],
  ['2020-12', 2020],
  ['json-schema.org/schema', 2020],
]

/** Undefined if `$schema` is missing or unknown. */
export const draftOf = ({ $schema }: ValueObject): Draft | undefined =>
  DRAFTS.find(([part]) => typeof $schema === 'string' && $schema.includes(part))?.[1]

const TYPE_NAMES: readonly Value[] = ['null', 'boolean', 'string', 'number', 'integer', 'array', 'object']

export interface Syntax {
  readonly expected: string
  readonly accepts: (value: Value) => boolean
  /** Where its subschemas are: in the value or its items, or in its members. */
  readonly subschemas?: 'value' | 'members'
}

type Accepts = Syntax['accepts']
const isString: Accepts = (value) => typeof value === 'string'
const isBoolean: Accepts = (value) => typeof value === 'boolean'
const isSchema: Accepts = (value) => isBoolean(value) || isValueObject(value)
const isNames: Accepts = (value) => Array.isArray(value) && value.every(isString)
const isListOf = (value: Value, accepts: Accepts): boolean => Array.isArray(value) && value.length > 0 && value.every(accepts)
const isMapOf = (value: Value, accepts: Accepts): boolean => isValueObject(value) && Object.values(value).every(accepts)

const ANY: Syntax = { expected: 'a value', accepts: () => true }
const STRING: Syntax = { expected: 'a string', accepts: isString }
const BOOLEAN: Syntax = { expected: 'a boolean', accepts: isBoolean }
const COUNT: Syntax = {
  expected: 'a non-negative integer',
  accepts: (value) => isJsonNumber(value) && isInteger(value) && compareNumbers(value, 0) >= 0,
}
const SCHEMA: Syntax = { expected: 'a schema', accepts: isSchema, subschemas: 'value' }
const SCHEMAS: Syntax = { expected: 'a non-empty array of schemas', accepts: (value) => isListOf(value, isSchema), subschemas: 'value' }
const SCHEMA_MAP: Syntax = { expected: 'an object of schemas', accepts: (value) => isMapOf(value, isSchema), subschemas: 'members' }
const TYPE: Syntax = {
  expected: `one or more of ${TYPE_NAMES.join(', ')}`,
  accepts: (value) => isListOf([value].flat(), (name) => TYPE_NAMES.includes(name)),
}
const DEPENDENCIES: Syntax = {
  expected: 'an object of schemas or arrays of strings',
  accepts: (value) => isMapOf(value, (member) => isSchema(member) || isNames(member)),
  subschemas: 'members',
}

/** The first draft that has the keywords, their names, and their syntax. */
const TABLE: readonly (readonly [Draft, string, Syntax])[] = [
  [4, '$ref title description pattern format', STRING],
  [4, 'type', TYPE],
  [4, 'const default examples', ANY],
  [4, 'enum', { expected: 'a non-empty array', accepts: (value) => isListOf(value, ANY.accepts) }],
  [4, 'minimum maximum', { expected: 'a number', accepts: isJsonNumber }],
  [
    4,
    'exclusiveMinimum exclusiveMaximum',
    { expected: 'a number or a boolean', accepts: (value) => isJsonNumber(value) || isBoolean(value) },
  ],
  [4, 'multipleOf', { expected: 'a positive number', accepts: (value) => isJsonNumber(value) && compareNumbers(value, 0) > 0 }],
  [4, 'minLength maxLength minItems maxItems minProperties maxProperties', COUNT],
  [4, 'uniqueItems nullable', BOOLEAN],
  [4, 'required', { expected: 'an array of strings', accepts: isNames }],
  [4, 'not additionalItems additionalProperties', SCHEMA],
  [4, 'items', { ...SCHEMA, accepts: (value) => [value].flat().every(isSchema) }],
  [4, 'allOf anyOf oneOf', SCHEMAS],
  [4, 'properties patternProperties definitions', SCHEMA_MAP],
  [4, 'dependencies', DEPENDENCIES],
  [7, '$id $comment', STRING],
  [7, 'contains propertyNames if then else', SCHEMA],
  [2019, '$anchor $dynamicAnchor $dynamicRef $recursiveRef', STRING],
  [2019, 'minContains maxContains', COUNT],
  [2019, 'unevaluatedItems unevaluatedProperties', SCHEMA],
  [2019, '$defs dependentSchemas', SCHEMA_MAP],
  [2019, 'dependentRequired', { expected: 'an object of arrays of strings', accepts: (value) => isMapOf(value, isNames) }],
  [2020, 'prefixItems', SCHEMAS],
]
const KEYWORDS: ReadonlyMap<string, { readonly since: Draft; readonly syntax: Syntax }> = new Map(
  TABLE.flatMap(([since, names, syntax]) => names.split(' ').map((name) => [name, { since, syntax }] as const)),
)

/** Undefined for a keyword that the draft does not have, and therefore ignores. */
export function syntaxOf(keyword: string, draft: Draft): Syntax | undefined {
  const known = KEYWORDS.get(keyword)
  return known !== undefined && known.since <= draft ? known.syntax : undefined
}

const ANNOTATIONS: ReadonlySet<string> = new Set(
  'title description default examples definitions $defs $id $comment $anchor $dynamicAnchor'.split(' '),
)

/** Whether a keyword can make a payload invalid. */
export const isConstraint = (keyword: string, draft: Draft): boolean => syntaxOf(keyword, draft) !== undefined && !ANNOTATIONS.has(keyword)

/** The value of a keyword; undefined if the schema or the draft lacks it. Throws if the value is invalid. */
export function readKeyword(schema: ValueObject, keyword: string, draft: Draft, path: string): Value | undefined {
  const value = schema[keyword]
  const syntax = syntaxOf(keyword, draft)
  if (value === undefined || syntax === undefined) return undefined
  if (!syntax.accepts(value)) throw new Error(`schema is invalid: ${path}/${keyword} must be ${syntax.expected}`)
  return value
}
