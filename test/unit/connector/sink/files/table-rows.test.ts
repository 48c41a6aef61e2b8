// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { jsonOf } from '#contract/record/payload'
import { type CompiledSchema, compileAtOnce, SCHEMA_LANGUAGES, type SchemaType } from '#schema'
import { DIRECTORY_SINK } from '../../../../../src/connector/sink/files/directory-sink.ts'
import { COLUMNS_MAX, TableColumns } from '../../../../../src/connector/sink/files/table/columns.ts'
import type { SinkRecord } from '../../../../../src/connector/sink/sink.ts'
import { recordOf } from '../../sink-record.ts'

const ARRIVAL = '2026-01-31T09:30:00.000Z'

const compile = async (type: SchemaType, schema: unknown): Promise<CompiledSchema> =>
  compileAtOnce((await SCHEMA_LANGUAGES[type].load())(typeof schema === 'string' ? schema : JSON.stringify(schema), []))

const membersOf = async (type: SchemaType, schema: unknown) => Object.fromEntries((await compile(type, schema)).members())

function rowOf(settings: object, text: string | Buffer, parts: Partial<SinkRecord> = {}, plain: readonly CompiledSchema[] = []) {
  const record = recordOf('plant/1', text, { json: jsonOf({ payload: Buffer.from(text) }), ...parts })
  const parsed = DIRECTORY_SINK.schema.parse({ format: 'table', ...settings })
  const { folder, row } = DIRECTORY_SINK.preview(parsed, record, { framed: undefined, plain }) as { folder: string; row: object }
  return { folder, ...row } as Record<string, unknown>
}

it('a JSON Schema has its properties as members, also behind references and unions', async () => {
  const properties = {
    ...{ a: { type: 'integer' }, b: { type: ['number', 'null'] }, c: { $ref: '#/$defs/time' }, d: { enum: ['on', 'off', null] } },
    ...{ e: { anyOf: [{ type: 'integer' }, { type: 'number' }] }, f: { type: ['string', 'number'] }, g: {}, h: { type: 'array' } },
  }
  const $defs = { time: { type: 'string', format: 'date-time' }, base: { properties: { i: { type: 'boolean' }, a: { minimum: 0 } } } }
  const oneOf = [{ properties: { j: { const: 1 } } }, { properties: { j: { const: 1.5 } } }]
  assert.deepEqual(await membersOf('json', { properties, allOf: [{ $ref: '#/$defs/base' }], oneOf, $defs }), {
    ...{ a: 'long', b: 'double', c: 'timestamp', d: 'string', e: 'double', f: 'json', g: 'json', h: 'json', i: 'boolean', j: 'double' },
  })
})

it('Avro and Protobuf fields have the types of their decoded values', async () => {
  const types = { a: 'int', b: ['null', 'float'], c: { type: 'long', logicalType: 'timestamp-micros' }, d: 'bytes', e: ['int', 'string'] }
  const fields = Object.entries(types).map(([name, type]) => ({ name, type }))
  const expected = { a: 'long', b: 'double', c: 'timestamp', d: 'string', e: 'json' }
  assert.deepEqual(await membersOf('avro', { type: 'record', name: 'R', fields }), expected)
  const proto = `syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
    message R { uint64 a = 1; google.protobuf.FloatValue b = 2; google.protobuf.Timestamp c = 3; E d = 4; repeated int32 e = 5; } enum E { ON = 0; }`
  assert.deepEqual(await membersOf('protobuf', proto), expected)
})

it('a column takes only what it holds exactly, and the rest keeps its digits', () => {
  const cases: readonly (readonly [string, string, unknown])[] = [
    ['long', '21.0', 21n],
    ['long', '9223372036854775807', 2n ** 63n - 1n],
    ['long', '9223372036854775808', undefined],
    ['long', '21.5', undefined],
    ['long', '"21"', undefined],
    ['double', '21.50', 21.5],
    ['double', '21.300000000000001', 21.3],
    ['double', '9007199254740993', undefined],
    ['double', '1e999', undefined],
    ['string', '21', undefined],
    ['string', '"\\ud800"', undefined],
    ['boolean', '1', undefined],
    ['timestamp', '"2026-01-31T10:30:00+01:00"', ARRIVAL],
    ['timestamp', '1769851800', ARRIVAL],
    ['timestamp', '"2026-01-31T09:30:00.000000001Z"', undefined],
    ['json', '{"b":[1.0]}', '{"b":[1.0]}'],
  ]
  for (const [type, text, cell] of cases) {
    const { a, mqtt_rest } = rowOf({ columns: { a: type } }, `{"a":${text}}`)
    assert.deepEqual([a, mqtt_rest], cell === undefined ? [null, `{"a":${text}}`] : [cell, null], `${text} as ${type}`)
  }
})

it('nothing of a record is dropped', () => {
  const settings = { columns: { a: 'long' } }
  const { a, mqtt_rest } = rowOf(settings, '{"a":1,"b":2,"__proto__":3}', { fields: { a: 4n, b: 5n } })
  assert.deepEqual([a, mqtt_rest], [4n, '{"a":1,"b":2,"__proto__":3,"b_":5}'])
  assert.equal(rowOf(settings, '21.5')['mqtt_rest'], '{"payload":21.5}')
  const binary = rowOf(settings, Buffer.from([255]))
  assert.deepEqual([binary['mqtt_payload'], typeof binary['mqtt_error']], ['/w==', 'string'])
  const failed = rowOf(settings, '{"a":1}', { failure: 'set.b: no such member' })
  assert.deepEqual([failed['mqtt_payload'], failed['mqtt_error']], [btoa('{"a":1}'), 'set.b: no such member'])
})

it("a binary payload is read with its topic's schema, and an older version's value gets its own column", async () => {
  const version = (type: string) => compile('avro', { type: 'record', name: 'R', fields: [{ name: 'a', type }] })
  const { a, a_long, mqtt_error } = rowOf({}, Buffer.from([42]), {}, [await version('string'), await version('long')])
  assert.deepEqual([a, a_long, mqtt_error], [null, 21n, null])
})

it('an implausible time gives way to the arrival time', () => {
  const at = (ts: unknown, unit?: string) => rowOf({ time: '${payload.ts}', time_unit: unit }, JSON.stringify({ ts }))
  assert.equal(at('2026-01-30T00:30:00+01:00')['folder'], 'event_date=2026-01-29')
  assert.equal(at(946_684_800, 's')['folder'], 'event_date=2000-01-01')
  for (const [ts, error] of [
    [undefined, /time is missing/],
    [12_345, /expected RFC 3339/],
    ['1970-01-01T00:00:05Z', /before 2000/],
    ['2026-02-01T09:30:01Z', /over a day ahead/],
  ] as const) {
    const { folder, event_time, mqtt_error } = at(ts)
    assert.deepEqual([folder, event_time], ['event_date=2026-01-31', ARRIVAL])
    assert.match(String(mqtt_error), error)
  }
})

it('columns keep their names and types, and no two names differ only in case', () => {
  const columns = new TableColumns([{ name: 'temp', member: 'temp', type: 'long' }])
  for (const member of ['temp', 'Temp', 'temp_double', 'MQTT_ID', 'event_date', '']) columns.indexOf(member, 'double')
  assert.deepEqual(
    columns.all.map(({ name }) => name),
    ['temp', 'temp_double', 'Temp_double_2', 'temp_double_double', 'MQTT_ID_double', 'event_date_double', '_double'],
  )
  for (let at = 0; at < COLUMNS_MAX; at++) columns.indexOf(`c${at}`, 'long')
  assert.deepEqual([columns.all.length, columns.indexOf('late', 'long'), columns.indexOf('temp', 'long')], [COLUMNS_MAX, undefined, 0])
})
