// SPDX-License-Identifier: Apache-2.0
// Seeded random schemas and values, with ajv and integer arithmetic as oracles.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Ajv2019 } from 'ajv/dist/2019.js'
import fc from 'fast-check'
import { JSON_SCHEMA } from '../../../src/schema/json/json-schema.ts'
import { depth } from '../../depth.ts'
import { compilerOf } from './languages.ts'

const compile = await compilerOf(JSON_SCHEMA)

const name = fc.constantFrom('a', 'b', 'ab')
const mapOf = <T>(values: fc.Arbitrary<T>) => fc.dictionary(name, values, { maxKeys: 3, noNullPrototype: true })
const keyword = (names: string, argument: fc.Arbitrary<unknown>) => fc.tuple(fc.constantFrom(...names.split(' ')), argument)
const scalar = fc.constantFrom<unknown>(null, true, 0, 1, 2, 1.5, -1, '', 'a', 'ab', '😀')
const nested = (inner: fc.Arbitrary<unknown>) => fc.oneof(scalar, fc.array(inner, { maxLength: 3 }), mapOf(inner))

function schemaOf(inner: fc.Arbitrary<unknown>): fc.Arbitrary<object> {
  const keywords = fc.oneof(
    keyword('type', fc.subarray(['null', 'boolean', 'string', 'number', 'integer', 'array', 'object'], { minLength: 1 })),
    keyword('const', nested(scalar)),
    keyword('enum', fc.array(nested(scalar), { minLength: 1 })),
    keyword('minimum maximum exclusiveMinimum exclusiveMaximum multipleOf', fc.constantFrom(0.5, 1, 2)),
    keyword('minLength maxLength minItems maxItems minProperties maxProperties', fc.nat(2)),
    keyword('pattern', name),
    keyword('uniqueItems', fc.boolean()),
    keyword('required', fc.uniqueArray(name)),
    keyword('dependentRequired dependencies', mapOf(fc.uniqueArray(name))),
    keyword('not items additionalItems additionalProperties propertyNames if then else', inner),
    keyword('allOf anyOf oneOf items', fc.array(inner, { minLength: 1, maxLength: 3 })),
    keyword('properties patternProperties dependentSchemas', mapOf(inner)),
  )
  return fc.array(keywords, { minLength: 1, maxLength: 3 }).map(Object.fromEntries)
}

test('verdicts agree with ajv', () => {
  const ajv = new Ajv2019({ strict: false, meta: false, validateSchema: false, allErrors: true })
  const values = fc.sample(nested(nested(scalar)), { seed: 1, numRuns: 60 })
  for (const schema of fc.sample(schemaOf(schemaOf(fc.boolean())), { seed: 1, numRuns: depth(40, 150) })) {
    const text = JSON.stringify(schema)
    const [ours, theirs] = [compile(text), ajv.compile(schema)]
    for (const value of values)
      assert.equal(ours.check(JSON.stringify(value)) === undefined, theirs(value), `${text} on ${JSON.stringify(value)}`)
  }
})

test('a schema is compatible with itself, and a compatible reader accepts the values of the writer', () => {
  const values = fc.sample(nested(nested(scalar)), { seed: 2, numRuns: 100 }).map((value) => JSON.stringify(value))
  const texts = fc
    .sample(schemaOf(fc.oneof(fc.boolean(), schemaOf(fc.boolean()))), { seed: 2, numRuns: depth(30, 120) })
    .map((one) => JSON.stringify(one))
  for (const text of texts) assert.equal(compile(text).obstacleFor(compile(text)), undefined, text)
  // As in Confluent's registry, the branches of a oneOf are assumed not to overlap.
  const schemas = texts.filter((text) => !text.includes('oneOf')).map((text) => ({ text, ...compile(text) }))
  const verdicts = new Map(schemas.map((schema) => [schema, values.map((value) => schema.check(value) === undefined)]))
  for (const [writer, written] of verdicts)
    for (const [reader, read] of verdicts)
      if (written.some((isValid, at) => isValid && !read[at])) assert.ok(writer.obstacleFor(reader), `${writer.text} as ${reader.text}`)
})

test('numeric keywords agree with integer arithmetic, however a number is spelled', () => {
  const spelled = (units: bigint, scale: number, hasExponent: boolean): string => {
    if (hasExponent) return `${units}e-${scale}`
    const digits = String(units < 0n ? -units : units).padStart(scale + 1, '0')
    return `${units < 0n ? '-' : ''}${scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`}`
  }
  const positive = fc.oneof(fc.bigInt(1n, 100n), fc.bigInt(1n, 10n ** 15n), fc.bigInt(1n, 2n ** 70n))
  const samples = fc.tuple(positive, fc.oneof(fc.bigInt(-2n, 2n), positive), fc.bigInt(-1n, 1n), fc.nat(20), fc.boolean(), fc.boolean())
  for (const [limit, factor, offset, scale, first, second] of fc.sample(samples, { seed: 1, numRuns: 500 })) {
    const value = limit * factor + offset
    const expected = { multipleOf: value % limit === 0n, minimum: value >= limit, exclusiveMaximum: value < limit, const: value === limit }
    for (const [key, isValid] of Object.entries(expected)) {
      const [schema, payload] = [`{"${key}": ${spelled(limit, scale, first)}}`, spelled(value, scale, second)]
      assert.equal(compile(schema).check(payload) === undefined, isValid, `${schema} on ${payload}`)
    }
  }
})
