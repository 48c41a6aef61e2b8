// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JSON_SCHEMA } from '../../../src/schema/json/json-schema.ts'
import { compilerOf, type TestedSchema, times } from './languages.ts'

const compile = await compilerOf(JSON_SCHEMA)
const schemaOf = (schema: object): TestedSchema => compile(JSON.stringify(schema))

const check = (schema: TestedSchema, payload: string | Buffer) => schema.check(payload)

const READING = schemaOf({
  type: 'object',
  required: ['temp'],
  additionalProperties: false,
  properties: { temp: { type: 'number', minimum: -50 }, at: { type: 'string', format: 'date-time' }, unit: { enum: ['C', 'F'] } },
})

test('a payload is valid, or the error gives the path', () => {
  assert.equal(check(READING, '{"temp": 21.5, "at": "2026-01-31T09:30:00Z", "unit": "C"}'), undefined)
  const problems = [
    ['{"temp": "warm"}', 'mismatch', 'temp: must be number'],
    ['{}', 'mismatch', "must have required property 'temp'"],
    ['{"temp": 1, "tmp": 2}', 'mismatch', 'must NOT have additional properties: tmp'],
    ['{"temp": 1, "at": "yesterday"}', 'mismatch', 'at: must match format "date-time"'],
    ['[1]', 'mismatch', 'must be object'],
  ] as const
  for (const [payload, reason, problem] of problems) assert.deepEqual(check(READING, payload), { reason, problem })
})

test('invalid JSON is reported as malformed', () => {
  for (const payload of ['', 'hello', '{"temp": 1', '\ufeff{"temp": 1}', Buffer.from([0x22, 0xff, 0x22])])
    assert.equal(check(READING, payload)?.reason, 'malformed', String(payload))
  assert.equal(check(schemaOf({}), '"\ufffd"'), undefined, 'the character itself is one')
})

test('schemas of drafts 4, 6, 7, 2019-09 and 2020-12 are known', () => {
  const tuple = { items: [{ type: 'string' }] }
  for (const draft of [
    'http://json-schema.org/draft-04/schema#',
    'http://json-schema.org/schema#',
    'http://json-schema.org/draft-07/schema#',
    'http://json-schema.org/draft-06/schema#',
    'https://json-schema.org/draft/2019-09/schema',
  ])
    assert.equal(check(schemaOf({ $schema: draft, ...tuple }), '[1]')?.problem, '0: must be string')
  const prefix = { $schema: 'https://json-schema.org/draft/2020-12/schema', prefixItems: [{ type: 'string' }] }
  assert.equal(check(schemaOf(prefix), '[1]')?.problem, '0: must be string')
  assert.throws(() => schemaOf({ $schema: 'http://json-schema.org/draft-03/schema#' }), /expected draft 4/)
  assert.throws(() => schemaOf({ type: 'strng' }), /schema is invalid/)
  assert.throws(() => schemaOf({ $ref: 'https://example.org/other.json' }), /can't resolve reference/)
})

test('each pattern is matched independently and in linear time', () => {
  const schema = schemaOf({
    properties: { a: { pattern: '^(a|a)*$' }, b: { pattern: '^\\d+$' } },
    patternProperties: { '^x-': { type: 'number' } },
  })
  assert.equal(check(schema, '{"a": "aaa", "b": "12", "x-1": 1}'), undefined)
  assert.equal(check(schema, '{"b": "aaa"}')?.problem, 'b: must match pattern "^\\d+$"')
  assert.equal(check(schema, '{"x-1": "1"}')?.problem, 'x-1: must be number')
  assert.equal(check(schema, JSON.stringify({ a: `${'a'.repeat(10_000)}b` }))?.reason, 'mismatch')
  assert.equal(check(schema, JSON.stringify({ a: 'a'.repeat(1_000_000) }))?.reason, 'limit')
  assert.throws(() => schemaOf({ pattern: '(?=a)' }), /can't be used/)
})

test('a payload that is too expensive to validate is rejected', () => {
  // Both branches validate all nested values, so the work doubles at each level.
  const branch = { type: 'object', properties: { c: { $ref: '#' } } }
  const doubling = schemaOf({ anyOf: [{ ...branch, maxProperties: 1 }, branch, { const: 1 }] })
  const nested = (levels: number): string => `${'{"c":'.repeat(levels)}2${'}'.repeat(levels)}`
  assert.equal(check(doubling, nested(5))?.reason, 'mismatch')
  assert.equal(check(doubling, nested(60))?.reason, 'limit')
  const deep = check(schemaOf({ properties: { c: { $ref: '#' } } }), nested(200_000))
  assert.equal(deep?.reason, 'limit')
  assert.match(check(schemaOf({ $ref: '#' }), '1')?.problem ?? '', /nested too deeply/)
  const distinct = JSON.stringify(Array.from({ length: 200_000 }, (_, at) => at))
  assert.equal(check(schemaOf({ uniqueItems: true }), distinct), undefined)
})

test('a schema cannot make validation asynchronous', () => {
  const inner = { $async: true, type: 'string' }
  assert.equal(check(schemaOf({ ...inner, properties: {} }), '1')?.problem, 'must be string')
  assert.equal(check(schemaOf({ $ref: '#/$defs/inner', $defs: { inner } }), '1')?.problem, 'must be string')
})

test('equal items are found, whatever the order of their members', () => {
  const schema = schemaOf({ uniqueItems: true })
  assert.notEqual(check(schema, '[{"a": 1, "b": {"c": 1, "d": 2}}, {"b": {"d": 2, "c": 1}, "a": 1}]'), undefined)
  assert.equal(check(schema, '[1, "1", [1], {"1": 1}, null, "null"]'), undefined)
})

test('a property whose name is that of a keyword keeps its meaning', () => {
  const schema = schemaOf({
    properties: { $ref: { type: 'number' }, const: { $ref: '#/$defs/text' } },
    $defs: { text: { type: 'string' } },
    not: { enum: [{ $ref: 'x' }] },
  })
  assert.equal(check(schema, '{"$ref": 1, "const": "a"}'), undefined)
  assert.notEqual(check(schema, '{"const": 1}'), undefined)
  assert.notEqual(check(schema, '{"$ref": "x"}'), undefined)
})

test('a new schema version may accept more payloads, but not fewer', () => {
  const base = { type: 'object', required: ['a'], properties: { a: { type: 'integer', minimum: 0 }, b: { enum: ['x', 'y'] } } }
  const changed = (properties: object, rest: object = {}): object => ({
    ...base,
    ...rest,
    properties: { ...base.properties, ...properties },
  })
  const cases: readonly (readonly [object, string | undefined])[] = [
    [base, undefined],
    [changed({ c: { type: 'string' } }), undefined],
    [changed({ a: { type: 'number', minimum: -1 } }), undefined],
    [changed({ b: { enum: ['x', 'y', 'z'] } }), undefined],
    [changed({}, { required: [] }), undefined],
    [changed({}, { title: 'A reading', description: '…' }), undefined],
    [changed({ a: { type: 'string' } }), "a can't be of type integer any more"],
    [changed({ a: { type: 'integer', minimum: 1 } }), 'a: minimum has grown'],
    [changed({ a: { type: 'integer', minimum: 0, maximum: 9 } }), 'a: maximum has shrunk'],
    [changed({ b: { enum: ['x'] } }), 'b can\'t be "y" any more'],
    [changed({}, { required: ['a', 'b'] }), 'b has become required'],
    [changed({}, { additionalProperties: false }), 'another property is not allowed any more'],
    [changed({}, { not: { required: ['c'] } }), 'the payload: not is new'],
  ]
  for (const [later, problem] of cases)
    assert.equal(schemaOf(base).obstacleFor(schemaOf(later), { isLenient: true }), problem, JSON.stringify(later))
})

test('the compatibility check follows references and branches', () => {
  const withText = (text: object) => schemaOf({ properties: { a: { $ref: '#/$defs/text' }, next: { $ref: '#' } }, $defs: { text } })
  assert.equal(withText({ type: 'string' }).obstacleFor(withText({ type: 'string', title: 'new' })), undefined)
  assert.equal(withText({ type: 'string' }).obstacleFor(withText({ type: 'number' })), "a can't be of type string any more")
  const branches = (...types: readonly string[]) => schemaOf({ anyOf: types.map((type) => ({ type })) })
  assert.equal(branches('string').obstacleFor(branches('number', 'string')), undefined)
  assert.equal(branches('number', 'string').obstacleFor(branches('string')), 'the payload: anyOf has lost a branch')
})

test('compatibility follows content models, unions and defaults, and ignores unknown keywords', () => {
  const [text, number, none] = [{ type: 'string' }, { type: 'number' }, { type: 'null' }]
  const object = (properties: object, additionalProperties: unknown = false, rest = {}) => ({ properties, additionalProperties, ...rest })
  const cases: readonly (readonly [object, object, RegExp?])[] = [
    [object({}, true), object({ unit: text }, true), /unit .* open content model/],
    [object({}), object({ unit: text })],
    [object({ unit: text }), object({}), /unit is not allowed/],
    [object({}, number), object({ unit: text }, number), /unit can't be of type number/],
    [object({ unit: text }), object({}, false, { patternProperties: { '^u': text } })],
    [object({}), object({ unit: { ...text, default: 'K' } }, false, { required: ['unit'] })],
    [{ ...text, 'connect.index': 0 }, { anyOf: [none, { ...text, 'connect.index': 1 }] }],
    [{ type: ['string', 'null'], maxLength: 3 }, { oneOf: [none, { ...text, maxLength: 4 }] }],
    [{ oneOf: [none, text] }, text, /type null/],
    [{ anyOf: [none, text] }, { oneOf: [none, text] }, /has become oneOf/],
    [{ multipleOf: 0.3 }, { multipleOf: 0.1 }],
    [{ prefixItems: [text] }, { prefixItems: [text, text] }, /\[1\] had any type/],
    [text, { $ref: '#/$defs/text', maxLength: 1, $defs: { text } }, /maxLength has shrunk/],
    [{ oneOf: times(2000, (at) => ({ const: at + 1 })) }, { oneOf: times(2001, (at) => ({ const: at })) }],
  ]
  for (const [before, now, problem = /^$/] of cases)
    assert.match(schemaOf(before).obstacleFor(schemaOf(now)) ?? '', problem, JSON.stringify(now))
  const parts = (b: object) => schemaOf({ allOf: [object({ a: text }, true), object({ b }, true)] })
  assert.match(parts(text).obstacleFor(parts(number), { isLenient: true }) ?? '', /b can't be of type string/)
})

/** Each row is a schema, payloads that fit it, and payloads that do not. */
function assertVerdicts(rows: readonly (readonly [string | object, string, string])[]): void {
  for (const [schema, valid, invalid] of rows) {
    const text = typeof schema === 'string' ? schema : JSON.stringify(schema)
    for (const payload of valid.split(' ')) assert.equal(compile(text).check(payload), undefined, `${text} on ${payload}`)
    for (const payload of invalid.split(' ')) assert.equal(compile(text).check(payload)?.reason, 'mismatch', `${text} on ${payload}`)
  }
}

test('numbers are compared exactly', () => {
  assertVerdicts([
    ['{"multipleOf": 0.1}', '20.2 20.30 -0.3 0 -0 1e999999999', '20.25 0.30000000000000004 1e-999999999'],
    ['{"multipleOf": 3}', '9007199254740993 3e400', '9007199254740992 1e400'],
    ['{"maximum": 9223372036854775807}', '9223372036854775807 -1e400', '9223372036854775808 1e400'],
    ['{"exclusiveMinimum": 0}', '1e-400', '0.0 -0 -1e-400'],
    ['{"enum": [9007199254740993, [21]]}', '9007199254740993 [21.0] [2.1e1]', '9007199254740992 "9007199254740993"'],
    ['{"type": "integer"}', '21.0 1.5e1 18446744073709551615', '9007199254740993.5 1e-400'],
    ['{"type": "object"}', '{}', '21.0'],
    ['{"uniqueItems": true}', '[9007199254740992,9007199254740993]', '[1,1.0] [0,-0]'],
  ])
  const upTo = (limit: string) => compile(`{"maximum": ${limit}}`)
  assert.equal(upTo('9007199254740993').obstacleFor(upTo('9007199254740992')), 'the payload: maximum has shrunk')
  assert.equal(upTo('1.0').obstacleFor(upTo('1')), undefined)
})

test('draft 4 has its own bounds, identifiers and references', () => {
  const $schema = 'http://json-schema.org/draft-04/schema#'
  const definitions = { a: { id: '#a', type: 'number' } }
  assertVerdicts([
    [{ $schema, minimum: 0, exclusiveMinimum: true, maximum: 1, exclusiveMaximum: false }, '0.5 1', '0 2'],
    [{ $schema, id: 'urn:reading', definitions, items: { $ref: 'urn:reading#a', maximum: 0 } }, '[1]', '["1"]'],
  ])
  const positive = (exclusiveMinimum: boolean) => schemaOf({ $schema, id: `v-${exclusiveMinimum}`, minimum: 0, exclusiveMinimum })
  assert.equal(positive(true).obstacleFor(positive(false)), undefined)
  assert.equal(positive(false).obstacleFor(positive(true)), 'the payload: exclusiveMinimum has grown')
})

test('keywords that depend on others', () => {
  const list = { $id: 'list', items: { $dynamicRef: '#item' }, $defs: { item: { $dynamicAnchor: 'item' } } }
  assertVerdicts([
    [
      { anyOf: [{ properties: { a: { const: 1 } } }, { properties: { b: true } }], unevaluatedProperties: false },
      '{"a":1,"b":1}',
      '{"a":2}',
    ],
    [{ prefixItems: [true], contains: { const: 1 }, unevaluatedItems: false }, '[0,1,1]', '[0,1,2]'],
    [{ contains: { const: 1 }, minContains: 2, maxContains: 3 }, '[1,0,1]', '[1] [1,1,1,1]'],
    [{ $ref: 'list', $defs: { list, item: { $dynamicAnchor: 'item', type: 'string' } } }, '["a"]', '[1]'],
    [{ type: 'string', nullable: true }, 'null "a"', '1'],
    [{ required: ['__proto__', 'constructor'] }, '{"__proto__":1,"constructor":1}', '{}'],
  ])
})

test('a definition is compiled and compared once, however often it is referenced', () => {
  const properties = (schema: object) => Object.fromEntries(times(300, (at) => [`p${at}`, schema]))
  const schema = schemaOf({ $defs: { a: { properties: properties({ type: 'number' }) } }, properties: properties({ $ref: '#/$defs/a' }) })
  assert.equal(schema.obstacleFor(schema), undefined)
  assert.ok(schema.weight < 1024 * 1024)
  assert.equal(check(schema, '{"p7": {"p9": "x"}}')?.problem, 'p7.p9: must be number')
})

test('a comparison reaches its depth limit before the end of the stack', () => {
  const $defs = Object.fromEntries(times(600, (at) => [at, { properties: { next: { $ref: `#/$defs/${(at + 1) % 600}` } } }]))
  const chain = schemaOf({ $ref: '#/$defs/0', $defs })
  assert.throws(() => chain.obstacleFor(chain), /deeper than 200 levels/)
})

test('every keyword charges payload-dependent work to the budget', () => {
  const [text, digits] = [JSON.stringify('a'.repeat(50_000)), '7'.repeat(50_000)]
  const members = JSON.stringify(Object.fromEntries(times(5000, (at) => [`p${at}`, 1])))
  const cases = [
    [{ minLength: 1 }, text],
    [{ not: { format: 'email' } }, text],
    [{ not: { enum: [1] } }, text],
    [{ minimum: 0 }, digits],
    [{ multipleOf: 7 }, digits],
    [{ minProperties: 1 }, members],
    [{ items: true }, JSON.stringify(times(5000, Number))],
  ] as const
  for (const [part, payload] of cases) {
    assert.equal(check(schemaOf(part), payload), undefined)
    assert.match(check(schemaOf({ allOf: times(600, () => part) }), payload)?.problem ?? '', /the limit is 2500000 steps/)
  }
})

test('an ordinary payload of 1 MiB is within the budget', () => {
  const properties = { id: { type: 'string', pattern: '^s-\\d+$' }, at: { format: 'date-time' }, temp: { minimum: -50, multipleOf: 0.1 } }
  const schema = schemaOf({ items: { type: 'object', required: ['id', 'temp'], additionalProperties: false, properties } })
  const readings = times(16_000, (at) => ({ id: `s-${at}`, at: '2026-01-31T09:30:00.000+01:00', temp: 21.5 }))
  assert.equal(check(schema, JSON.stringify(readings)), undefined)
})
