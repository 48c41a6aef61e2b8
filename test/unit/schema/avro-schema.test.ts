// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import avsc from 'avsc'
import { AVRO } from '../../../src/schema/avro/avro-schema.ts'
import { compilerOf, times } from './languages.ts'

const compile = await compilerOf(AVRO)

const READING = {
  type: 'record',
  name: 'Reading',
  fields: [
    { name: 'temp', type: 'double' },
    { name: 'name', type: ['null', 'string'], default: null },
    { name: 'state', type: { type: 'enum', name: 'State', symbols: ['on', 'off'] } },
    { name: 'counts', type: { type: 'array', items: 'long' } },
    { name: 'tags', type: { type: 'map', values: 'bytes' } },
    { name: 'mac', type: { type: 'fixed', name: 'Mac', size: 6 } },
    { name: 'next', type: ['null', 'Reading'], default: null },
    { name: 'at', type: { type: 'long', logicalType: 'timestamp-millis' } },
    { name: 'ok', type: 'boolean' },
  ],
}
const VALUE = {
  temp: 21.5,
  name: 'Müller',
  state: 'off',
  counts: [1, -2, 300_000, 2 ** 52],
  tags: { a: Buffer.of(1, 2) },
  mac: Buffer.alloc(6),
  next: null,
  at: 1_800_000_000_000,
  ok: true,
}

const check = (schema: unknown, payload: Buffer) => compile(JSON.stringify(schema)).check(payload)

test('payloads encoded by the Avro library are valid', () => {
  const type = avsc.Type.forSchema(READING as avsc.Schema)
  const payload = type.toBuffer(VALUE)
  assert.equal(check(READING, payload), undefined)
  assert.equal(check(READING, type.toBuffer({ ...VALUE, next: { ...VALUE, next: VALUE } })), undefined)
  for (let length = 0; length < payload.length; length++) assert.equal(check(READING, payload.subarray(0, length))?.reason, 'mismatch')
  assert.equal(check(READING, Buffer.concat([payload, Buffer.of(0)]))?.problem, '1 bytes follow the value')
})

test('a validation error names the field', () => {
  const inner = { type: 'record', name: 'Inner', fields: [{ name: 'ok', type: 'boolean' }] }
  const outer = { type: 'record', name: 'Outer', fields: [{ name: 'inner', type: inner }] }
  assert.deepEqual(check(outer, Buffer.of(2)), { reason: 'mismatch', problem: 'inner.ok: a boolean is neither 0 nor 1' })
  assert.equal(check('string', Buffer.of(2, 0xff))?.problem, 'a string is not in UTF-8')
  assert.equal(check(['null', 'int'], Buffer.of(4))?.problem, 'a union has no branch of this number')
  assert.equal(check('int', Buffer.of(0xff, 0xff, 0xff, 0xff, 0x7f))?.problem, 'a number is too large')
})

test('a payload of a few bytes that claims millions of values is refused', () => {
  const count = Buffer.of(0xfe, 0xff, 0xff, 0xff, 0x0f)
  assert.equal(check({ type: 'array', items: 'null' }, Buffer.concat([count, Buffer.of(0)]))?.reason, 'limit')
  assert.equal(check({ type: 'array', items: 'int' }, Buffer.concat([count, Buffer.of(0)]))?.problem, 'it ends too early')
  const list = { type: 'record', name: 'List', fields: [{ name: 'next', type: ['null', 'List'] }] }
  assert.equal(check(list, Buffer.alloc(100_000, 2))?.reason, 'limit')
})

test('a new schema is backward compatible, or the check gives the reason', () => {
  const record = (...fields: readonly object[]): string => JSON.stringify({ type: 'record', name: 'R', fields })
  const before = compile(record({ name: 'a', type: 'int' }))
  assert.equal(before.obstacleFor(compile(record({ name: 'a', type: 'long' }, { name: 'b', type: 'string', default: '' }))), undefined)
  assert.match(
    before.obstacleFor(compile(record({ name: 'a', type: 'int' }, { name: 'b', type: 'string' }))) ?? '',
    /no matching field for default-less R.b/,
  )
  assert.match(before.obstacleFor(compile(record({ name: 'a', type: 'string' }))) ?? '', /cannot read "int" as "string"/)
  const optional = compile(record({ name: 'a', type: ['null', 'int', { type: 'array', items: 'R' }] }))
  assert.equal(before.obstacleFor(optional), undefined)
  assert.equal(optional.obstacleFor(optional), undefined)
})

test('a default may match any branch of a union, and a record may change its namespace', () => {
  const record = (namespace: string, value: unknown) =>
    compile(JSON.stringify({ type: 'record', name: 'R', namespace, fields: [{ name: 'a', type: ['int', 'null'], default: value }] }))
  assert.equal(record('old', 1).obstacleFor(record('new', null)), undefined)
  for (const value of [true, 1.5, 'a', [1], { a: 1 }]) assert.throws(() => record('old', value), /invalid default/)
})

test('an invalid schema is rejected', () => {
  for (const text of ['', 'record', '{"type": "recrd"}', '{"type": "record", "name": "R", "fields": [{"name": "a", "type": "S"}]}'])
    assert.throws(() => compile(text), Error)
})

test('integers and their defaults have exactly 32 or 64 bits', () => {
  const fits = (type: string, hex: string): boolean => check(type, Buffer.from(hex, 'hex')) === undefined
  assert.deepEqual([fits('int', 'feffffff0f'), fits('int', 'ffffffff0f'), fits('int', '8080808010')], [true, true, false])
  assert.deepEqual([fits('long', 'ffffffffffffffffff01'), fits('long', '80808080808080808002')], [true, false])
  const withDefault = (value: string) => compile(`{"type":"record","name":"R","fields":[{"name":"a","type":"long","default":${value}}]}`)
  for (const value of ['9223372036854775807', '-9223372036854775808']) assert.equal(withDefault(value).check(Buffer.of(0)), undefined)
  assert.throws(() => withDefault('9223372036854775808'), /invalid default of field a: 9223372036854775808/)
})

test('a type that doubles at every level is neither expanded nor walked to its end', () => {
  let type: object = { type: 'record', name: 'R0', fields: [] }
  for (let level = 1; level < 32; level++) {
    const fields = [type, `R${level - 1}`].map((inner, at) => ({ name: `f${at}`, type: inner, default: {} }))
    type = { type: 'record', name: `R${level}`, fields }
  }
  const schema = compile(JSON.stringify(type))
  assert.equal(schema.obstacleFor(schema), undefined)
  assert.match(schema.check('')?.problem ?? '', /the limit is 50000 steps/)
  const wide = compile(JSON.stringify(times(1400, (at) => ({ type: 'record', name: `R${at}`, fields: [] }))))
  assert.equal(wide.obstacleFor(wide), undefined)
})

test('validity and compatibility agree with avsc', () => {
  const record = (field: object, rest: object = {}) => ({ type: 'record', name: 'R', fields: [{ name: 'a', ...field }], ...rest })
  const types = [
    ...['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string', ['null', 'int'], ['long', 'null'], [], ['int', 'int']],
    ...['int', 'long'].flatMap((inner) => [
      { type: 'array', items: inner },
      { type: 'map', values: inner },
    ]),
    ...[1, 2, -1].map((size) => ({ type: 'fixed', name: 'F', size })),
    ...[{}, { default: 'a' }, { default: 'z' }, { symbols: ['a', 'b'] }, { symbols: ['a', 'a'] }].map((rest) => ({
      type: 'enum',
      name: 'E',
      symbols: ['a'],
      ...rest,
    })),
  ]
  const records = [
    ...[{}, { name: 'b' }, { name: 'b', aliases: ['a'] }, { name: 'b', default: 1 }, { name: '1' }].map((field) =>
      record({ type: 'int', ...field }),
    ),
    ...[{ name: 'S', aliases: ['R'] }, { namespace: 'n', name: 'T' }, { name: 'n.T' }, { name: undefined }].map((rest) =>
      record({ type: 'int' }, rest),
    ),
  ]
  const attempt = <T>(action: () => T): T | undefined => {
    try {
      return action()
    } catch {
      return undefined
    }
  }
  const parse = (schema: unknown) => {
    const text = JSON.stringify(schema)
    const [ours, theirs] = [attempt(() => compile(text)), attempt(() => avsc.Type.forSchema(JSON.parse(text)))]
    assert.equal(ours === undefined, theirs === undefined, text)
    return ours && theirs ? [{ text, ours, theirs }] : []
  }
  // avsc predates the rule that a default may match any branch of a union, and compares qualified names.
  for (const type of types.filter((one) => !Array.isArray(one)))
    for (const value of [null, true, 1, 1.5, 'a', [1], { a: 1 }]) parse(record({ type, default: value }))
  const valid = [...types, ...records].flatMap(parse)
  for (const writer of valid)
    for (const reader of valid) {
      const isReadable = attempt(() => reader.theirs.createResolver(writer.theirs)) !== undefined
      assert.equal(writer.ours.obstacleFor(reader.ours) === undefined, isReadable, `${writer.text} as ${reader.text}`)
    }
})
