// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import protobuf from 'protobufjs'
import { PROTOBUF } from '../../../src/schema/protobuf/protobuf-schema.ts'
import { compilerOf, times } from './languages.ts'

const compile = await compilerOf(PROTOBUF)

const READING = `
syntax = "proto3";
package plant.v1;
import "google/protobuf/timestamp.proto";
enum State { UNKNOWN = 0; ON = 1; }
message Reading {
  double temp = 1;
  string name = 2;
  State state = 3;
  repeated sint64 counts = 4;
  map<string, Tag> tags = 5;
  google.protobuf.Timestamp at = 6;
  Reading next = 7;
  oneof value { bytes raw = 8; fixed32 number = 9; }
  repeated string notes = 10;
}
message Tag { bool ok = 1; }
`

const check = (schema: string, payload: Uint8Array) => compile(schema).check(payload)

const written = (schema: string, name: string, value: object): Uint8Array => {
  const root = new protobuf.Root()
  root.addJSON(protobuf.common.get('google/protobuf/timestamp.proto')?.nested ?? {})
  const type = protobuf.parse(schema, root, { keepCase: true }).root.lookupType(name)
  return type.encode(type.fromObject(value)).finish()
}

const VALUE = {
  temp: 21.5,
  name: 'Müller',
  state: 'ON',
  counts: [1, -2, 3_000_000_000],
  tags: { a: { ok: true }, b: {} },
  at: { seconds: 1_800_000_000 },
  next: { temp: 1, next: { name: 'x' } },
  number: 7,
  notes: ['a', ''],
}

test('payloads encoded by the Protobuf library are valid', () => {
  const payload = written(READING, 'plant.v1.Reading', VALUE)
  assert.equal(check(READING, payload), undefined)
  assert.equal(check(READING, new Uint8Array(0)), undefined, 'a message without fields has no bytes')
  assert.equal(check(READING, payload.subarray(0, payload.length - 1))?.reason, 'mismatch')
})

test('unknown fields are skipped, and known fields must have their declared type', () => {
  const schema = (fields: string): string => `syntax = "proto3"; message M { ${fields} }`
  const more = written(schema('int32 a = 1; string b = 2; M c = 3; fixed64 d = 4; float e = 5;'), 'M', { a: 1, b: 'b', c: {}, d: 4, e: 5 })
  assert.equal(check(schema('int32 a = 1;'), more), undefined)
  assert.equal(check(schema('string a = 1;'), more)?.problem, 'a: it is no string')
  assert.equal(check(schema('int32 z = 99;'), more)?.problem, 'M has none of its fields')
  assert.equal(check(schema('M c = 3;'), Buffer.of(0x1a, 2, 0x1a, 5))?.problem, 'c.c: it ends too early')
  assert.equal(check(schema('string b = 2;'), Buffer.of(0x12, 1, 0xff))?.problem, 'b: a string is not in UTF-8')
  assert.equal(check(schema('repeated int32 a = 1 [packed = false];'), Buffer.of(0x0a, 2, 1, 2)), undefined)
})

test('plain text is not a valid message', () => {
  for (const text of ['hello', '{"temp": 21.5}', '21.5', 'on', '{}', 'ON', '<a/>'])
    assert.notEqual(check(READING, Buffer.from(text)), undefined, text)
})

test('proto2 supports required fields and groups', () => {
  const schema = 'syntax = "proto2"; message M { required int32 a = 1; optional group G = 2 { optional int32 b = 1; } }'
  assert.equal(check(schema, Buffer.of(8, 1, 0x13, 8, 1, 0x14)), undefined)
  assert.equal(check(schema, Buffer.of(0x13, 0x14))?.problem, 'a is missing')
  assert.equal(check(schema, Buffer.of(8, 1, 0x13, 8, 1))?.problem, 'g: a group does not end')
  assert.equal(check(schema, Buffer.of(8, 1, 0x1b, 0x1c)), undefined)
})

test('message nesting is limited', () => {
  const schema = 'syntax = "proto3"; message M { M m = 1; }'
  assert.equal(check(schema, Buffer.alloc(20_000, 0x0b))?.reason, 'mismatch')
  assert.equal(check(schema, Buffer.alloc(20_000, 0x13))?.reason, 'limit')
})

test('field numbers must keep their types across versions', () => {
  const schema = (fields: string) =>
    compile(`syntax = "proto3"; message M { ${fields} } message N { int32 a = 1; } message O { string a = 1; }`)
  const before = schema('int32 a = 1; repeated string b = 2; N c = 3; map<string, N> d = 4;')
  const cases = [
    ['int32 renamed = 1; N c = 3; string e = 5;', undefined],
    ['string a = 1;', 'M.a is a string, and its number 1 was an int32'],
    ['uint64 a = 1; bytes b = 2; map<string, N> renamed = 4;', undefined],
    ['sint32 a = 1;', 'M.a is a sint32, and its number 1 was an int32'],
    ['repeated int32 a = 1;', 'M.a has become repeated'],
    ['oneof one { int32 a = 1; bool e = 5; }', undefined],
    ['oneof one { int32 a = 1; N c = 3; }', 'M.a and c have moved into the same oneof'],
    ['O c = 3;', 'M.c is an O, and its number 3 was a N'],
    ['map<string, O> d = 4;', 'DEntry.value is an O, and its number 2 was a N'],
    ['map<int32, N> d = 4;', 'DEntry.key is an int32, and its number 1 was a string'],
  ] as const
  for (const [fields, problem] of cases) assert.equal(before.obstacleFor(schema(fields)), problem, fields)
  const required = compile('syntax = "proto2"; message M { required int32 a = 1; required int32 z = 9; } message N {} message O {}')
  assert.equal(before.obstacleFor(required), 'M.a has become required')
  assert.equal(required.obstacleFor(schema('')), 'the required field M.a is missing')
  assert.equal(schema('oneof one { bool a = 1; }').obstacleFor(schema('')), 'the oneof field M.a is missing')
  assert.equal(schema('optional bool a = 1;').obstacleFor(schema('')), undefined)
})

test('every message is compared with the one of the same name', () => {
  const file = (...parts: readonly string[]) => compile(`syntax = "proto3"; ${parts.join(' ')}`)
  const [a, b] = ['message A { bool x = 1; }', 'message B { string x = 1; message C { float y = 1; } }']
  const before = file(a, b)
  assert.equal(before.obstacleFor(file(b, a)), undefined)
  assert.match(before.obstacleFor(file(b, a), { hasPlainPayloads: true }) ?? '', /against the first message/)
  assert.equal(before.obstacleFor(file(a)), 'the message B is missing')
  assert.match(before.obstacleFor(file(a, b.replace('float', 'double'))) ?? '', /^C.y is a double/)
  assert.equal(before.obstacleFor(file('package p;', a, b)), "the package '' has become 'p'")
})

test('standard files need no reference', () => {
  const types = {
    'google/type/money': 'google.type.Money',
    'google/protobuf/api': 'google.protobuf.Api',
    'google/protobuf/descriptor': 'google.protobuf.FileOptions',
    'confluent/meta': 'confluent.Meta',
  }
  for (const [file, type] of Object.entries(types))
    assert.match(
      check(`import "${file}.proto"; message M { optional ${type} a = 1; }`, Buffer.of(10, 2, 8, 1))?.problem ?? '',
      /it is no string/,
    )
})

test('an invalid schema is rejected', () => {
  assert.throws(() => compile('hello'), /illegal token/)
  assert.throws(() => compile('syntax = "proto3"; package plant;'), /it has no message/)
  assert.throws(() => compile('syntax = "proto3"; message M { N n = 1; }'), /no such Type/)
  assert.throws(() => compile('syntax = "proto3"; import "other.proto"; message M { int32 a = 1; }'), /'other.proto' can't be imported/)
})

test('64-bit integers are accepted up to their last bit', () => {
  const schema = 'syntax = "proto3"; message M { uint64 a = 1; }'
  assert.equal(check(schema, Buffer.from('08ffffffffffffffffff01', 'hex')), undefined)
  assert.equal(check(schema, Buffer.from('0880808080808080808002', 'hex'))?.problem, 'a: a number has more than 64 bits')
})

test('mistakes in a file are named', () => {
  const mistakes = [
    ['message M { int32 a = 1; int32 b = 1; }', /duplicate field number 1/],
    ['message M { int32 a = 1; int32 a = 2; }', /duplicate field name/],
    ['message M {} enum M { A = 0; }', /duplicate name .M/],
    ['message M { reserved 1 to 3; int32 a = 3; }', /reserved/],
    ['enum E { A = 0; B = 0; }', /duplicate number/],
    ['message M { map<float, M> a = 1; }', /illegal token 'float'/],
    ['message M {\n int32 a = 1 }', /line 2.*expected ';'/],
    ['message M {} /* open', /illegal token/],
    ['message M {'.repeat(101), /deeper than 100/],
  ] as const
  for (const [text, message] of mistakes) assert.throws(() => compile(`syntax = "proto3"; ${text}`), message)
  for (let end = 0; end < READING.trimEnd().length; end++)
    assert.throws(() => compile(`${READING.slice(0, end)} {`), { name: 'Error' }, `cut at ${end}`)
})

test('a long chain of messages is compared without recursion', () => {
  const chain = compile(`syntax = "proto3"; ${times(2000, (at) => `message M${at}{M${(at + 1) % 2000} a=1;}`).join('')}`)
  assert.equal(chain.obstacleFor(chain), undefined)
})
