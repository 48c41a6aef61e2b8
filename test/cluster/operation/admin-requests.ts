// SPDX-License-Identifier: Apache-2.0
// Generates admin API requests from the OpenAPI document: per route, one valid request and many with one invalid or unusual value.
import type { Seeded } from '../../fuzz/seeded.ts'

interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly examples?: readonly unknown[]
  readonly anyOf?: readonly Schema[]
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly additionalProperties?: boolean | Schema
  readonly items?: Schema
  readonly format?: string
  readonly pattern?: string
  readonly minLength?: number
  readonly maxLength?: number
  readonly minimum?: number
  readonly maximum?: number
}

interface Parameter {
  readonly in: 'path' | 'query' | 'header'
  readonly name: string
  readonly required?: boolean
  readonly schema: Schema
}

interface Description {
  readonly description: string
  readonly parameters?: readonly Parameter[]
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: Schema }>> }
  readonly responses: Readonly<Record<string, { readonly content?: Readonly<Record<string, unknown>> }>>
}

export interface ApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Description>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

export interface Operation {
  readonly method: string
  readonly path: string
  /** Lowest role that may call it; 'anyone' needs no login. */
  readonly role: string
  readonly statuses: readonly number[]
  readonly parameters: readonly Parameter[]
  readonly body: Schema | undefined
}

export interface ApiRequest {
  readonly method: string
  readonly path: string
  readonly body: string | undefined
}

export interface FuzzedRequest extends ApiRequest {
  /** Describes the request in failure messages. */
  readonly what: string
  /** The invalid or unusual field, which a refusal must name. */
  readonly field: string
  /** Whether the request must be refused. Otherwise it may succeed. */
  readonly isWrong: boolean
}

export function operationsOf({ paths, components }: ApiDocument): readonly Operation[] {
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { description, parameters = [], requestBody, responses }]) => ({
      method: method.toUpperCase(),
      path,
      role: /^Role: (\w+)/.exec(description)?.[1] ?? 'anyone',
      statuses: Object.keys(responses).map(Number),
      parameters: parameters
        .filter((parameter) => parameter.in !== 'header')
        .map((parameter) => ({ ...parameter, schema: resolve(parameter.schema, components.schemas) })),
      body: requestBody && resolve(requestBody.content['application/json']?.schema ?? {}, components.schemas),
    })),
  )
}

/** Returns the schema with its references resolved. */
function resolve(schema: Schema, named: Readonly<Record<string, Schema>>): Schema {
  if (schema.$ref !== undefined) return resolve(named[schema.$ref.split('/').at(-1) ?? ''] ?? {}, named)
  const { anyOf, items, properties } = schema
  return {
    ...schema,
    ...(anyOf && { anyOf: anyOf.map((one) => resolve(one, named)) }),
    ...(items && { items: resolve(items, named) }),
    ...(properties && { properties: Object.fromEntries(Object.entries(properties).map(([name, one]) => [name, resolve(one, named)])) }),
  }
}

/** A valid request that refers to nonexistent resources. */
export function validRequest(operation: Operation): ApiRequest {
  return requestOf(operation, new Map(), operation.body && JSON.stringify(sample(operation.body)))
}

export function fuzzedRequests(operation: Operation, random: Seeded): readonly FuzzedRequest[] {
  return [...fuzzedParameters(operation, random), ...(operation.body === undefined ? [] : fuzzedBodies(operation, operation.body, random))]
}

/** `given` has the parameter values as they appear in the URL. */
function requestOf({ method, path, parameters }: Operation, given: ReadonlyMap<string, string>, body: string | undefined): ApiRequest {
  const written = (place: 'path' | 'query') =>
    parameters
      .filter((parameter) => parameter.in === place && (parameter.required === true || place === 'path' || given.has(parameter.name)))
      .map(({ name, schema }) => [name, given.get(name) ?? encodeURIComponent(String(sample(schema)))] as const)
  const query = [...written('query'), ...[...given].filter(([name]) => parameters.every((known) => known.name !== name))]
  return {
    method,
    path:
      written('path').reduce((text, [name, value]) => text.replace(`{${name}}`, () => value), path) +
      (query.length === 0 ? '' : `?${query.map((pair) => pair.join('=')).join('&')}`),
    body,
  }
}

const SAMPLES = ['no-such-thing', '999999-1', '7']

function sample(schema: Schema): unknown {
  if (schema.enum !== undefined) return schema.enum[0]
  if (schema.examples !== undefined) return schema.examples[0]
  if (schema.anyOf !== undefined) return sample(schema.anyOf[0] ?? {})
  switch ([schema.type].flat()[0]) {
    case 'object':
      return Object.fromEntries((schema.required ?? []).map((name) => [name, sample(schema.properties?.[name] ?? {})]))
    case 'array':
      return [sample(schema.items ?? {})]
    case 'integer':
    case 'number':
      return schema.minimum ?? 0
    case 'boolean':
      return true
    default:
      return schema.format === 'date-time'
        ? '2100-01-01T00:00:00Z'
        : SAMPLES.find((text) => new RegExp(schema.pattern ?? '', 'u').test(text))
  }
}

const PIECES = [
  '\0',
  '\x1b[2J\x1b]0;title\x07',
  '\x9b31m',
  '\u202eabc',
  '\u2028',
  '\ud800',
  '😀👨‍👩‍👧',
  '\r\nset-cookie: a=b',
  '<script>alert(1)</script>',
  '"\'`{{7*7}}',
  '../../../../etc/passwd',
  '%s%n%00',
  '$share/a/#',
  '+/#',
  '\\',
  '__proto__',
  '',
]

const strangeText = (random: Seeded): string => random.list(4, () => random.pick(PIECES)).join('') || random.pick(PIECES)

const LONG = 'x'.repeat(100_000)
/** The server would reject a longer URL before parsing it. */
const URL_PART_LENGTH = 8000

/** Requests with invalid or unusual parameters. */
function fuzzedParameters(operation: Operation, random: Seeded): readonly FuzzedRequest[] {
  const body = validRequest(operation).body
  const make = (what: string, field: string, text: string, isWrong: boolean): FuzzedRequest => ({
    ...requestOf(operation, new Map([[field.replace(/^\w+\./, ''), text]]), body),
    what: `${what} as ${field}`,
    field,
    isWrong,
  })
  const found = [make('something unknown', 'query.no-such-parameter', '1', true)]
  for (const { in: place, name, schema } of operation.parameters) {
    const field = `${place}.${name}`
    for (const encoding of ['%', '%zz', '%ff', '%c3%28', '%00', '%ed%a0%80'])
      found.push(make(`the encoding ${encoding}`, field, encoding, false))
    found.push(make('a very long text', field, 'x'.repeat(URL_PART_LENGTH), false))
    for (let count = 0; count < 5; count++) {
      const text = strangeText(random).replace(/\p{Cs}/gu, '')
      if (text !== '') found.push(make(JSON.stringify(text), field, encodeURIComponent(text), false))
    }
    const types = [schema.type].flat()
    if (types.includes('integer')) {
      for (const text of ['-1', '1.5', 'ten', '1e999', 'NaN']) found.push(make(text, field, text, true))
      if (schema.maximum !== undefined) found.push(make('too much', field, String(schema.maximum + 1), true))
    }
    if (schema.enum !== undefined || schema.pattern !== undefined) found.push(make('no choice', field, '%20', true))
    if (place === 'query') found.push(make('the same twice', field, `1&${name}=2`, false))
  }
  return found
}

/** Requests with invalid or unusual bodies. */
function fuzzedBodies(operation: Operation, schema: Schema, random: Seeded): readonly FuzzedRequest[] {
  const proper = JSON.stringify(sample(schema))
  const make = (what: string, body: string, field: string, isWrong: boolean): FuzzedRequest => ({
    ...requestOf(operation, new Map(), body),
    what,
    field,
    isWrong,
  })
  const cut = proper.slice(0, 1 + random.below(proper.length - 1))
  const whole = ['', '{', cut, `${proper}}`, '[]', 'null', '7', '"text"', '\ufeff{}x', '{"a":1,}', "{'a':1}", '\0'].map((body) =>
    make(`the body ${JSON.stringify(body)}`, body, 'body', true),
  )
  const changed = mistakes(schema, random).map(({ at, value, isWrong, what }) =>
    make(`${what} as body.${at.join('.')}`, written(sample(schema), at, value), ['body', ...at].join('.'), isWrong),
  )
  return [...whole, ...changed]
}

interface Mistake {
  readonly at: readonly string[]
  /** Undefined omits the field. */
  readonly value: unknown
  readonly isWrong: boolean
  readonly what: string
}

const TYPES: readonly (readonly [string, unknown])[] = [
  ['number', 7],
  ['string', 'text'],
  ['boolean', true],
  ['null', null],
  ['array', []],
  ['object', {}],
]

function mistakes(schema: Schema, random: Seeded, at: readonly string[] = []): readonly Mistake[] {
  const types = [schema.type ?? schema.anyOf?.flatMap(({ type }) => type ?? [])]
    .flat()
    .map((type) => (type === 'integer' ? 'number' : type))
  const wrong = (what: string, value: unknown): Mistake => ({ at, value, isWrong: true, what })
  const strange = (value: string): Mistake => ({ at, value, isWrong: false, what: JSON.stringify(value.slice(0, 100)) })
  const found: Mistake[] = at.length === 0 ? [] : TYPES.filter(([type]) => !types.includes(type)).map(([what, value]) => wrong(what, value))
  if (schema.enum !== undefined) found.push(wrong('no choice', 'no-such-choice'))
  else if (types.includes('string')) {
    if (schema.minLength !== undefined) found.push(wrong('an empty text', ''))
    if (schema.maxLength !== undefined) found.push(wrong('too long a text', 'x'.repeat(schema.maxLength + 1)))
    if (schema.pattern !== undefined || schema.format !== undefined) found.push(wrong('a text of another form', 'no such\nform'))
    found.push(strange(LONG), ...Array.from({ length: 6 }, () => strange(strangeText(random))))
  }
  if (schema.minimum !== undefined) found.push(wrong('too little', schema.minimum - 1))
  if (schema.maximum !== undefined) found.push(wrong('too much', schema.maximum + 1))
  if ([schema.type].flat().includes('integer')) found.push(wrong('a fraction', 0.5))
  if (types.includes('array') && types.includes('object')) found.push({ at, value: NESTED, isWrong: false, what: 'deep nesting' })
  if (schema.items !== undefined) found.push(...mistakes(schema.items, random, [...at, '0']))
  if (schema.additionalProperties === false) found.push({ ...wrong('something unknown', 1), at: [...at, 'noSuchField'] })
  for (const name of schema.required ?? []) found.push({ at: [...at, name], value: undefined, isWrong: true, what: 'nothing' })
  for (const [name, inner] of Object.entries(schema.properties ?? {})) found.push(...mistakes(inner, random, [...at, name]))
  return found
}

const NESTED = { toJSON: () => 'nested' }
const NESTED_DEPTH = 50_000

/** JSON of `whole` with `value` at the path `at`. */
function written(whole: unknown, at: readonly string[], value: unknown): string {
  const text = JSON.stringify(put(whole, at, value))
  return value === NESTED ? text.replace('"nested"', '['.repeat(NESTED_DEPTH) + ']'.repeat(NESTED_DEPTH)) : text
}

function put(whole: unknown, [name, ...inner]: readonly string[], value: unknown): unknown {
  if (name === undefined) return value
  if (name === '0') return [put(undefined, inner, value)]
  return { ...(whole as object), [name]: put((whole as Readonly<Record<string, unknown>> | undefined)?.[name], inner, value) }
}
