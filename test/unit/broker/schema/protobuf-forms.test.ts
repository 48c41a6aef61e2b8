// SPDX-License-Identifier: Apache-2.0
// Protobuf schemas in the registry: choosing a message for `decode`, and returning descriptors as text.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import protobuf from 'protobufjs'
import { Slicer } from '#base/async/slicer'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { StoredSchemaCatalog } from '../../../../src/broker/schema/schema-catalog.ts'
import { SchemaRegistry } from '../../../../src/broker/schema/schema-registry.ts'
import { decodeRecord } from '../../../../src/connector/definition/transform.ts'
import { recordOf } from '../../connector/sink-record.ts'
import { field, message } from '../../schema/protobuf-wire.ts'
import { tablesWith } from './memory-tables.ts'

const clock = { realtime: () => 0, monotonic: () => 0, endOfTurn: (run: () => void) => void setImmediate(run) } as Clock
const sourceOf = (schema: string) => ({ type: 'protobuf', schema, references: [] }) as const
const PLANT =
  'syntax = "proto3"; package plant; message Reading { int32 t = 1; } message Alarm { int32 code = 1; message Part { int32 n = 1; } }'

async function open() {
  const registry = new SchemaRegistry(tablesWith(new Map()), clock, { log: () => undefined } as unknown as Logger, undefined)
  await registry.start()
  const catalog = new StoredSchemaCatalog(registry, () => 'plant')
  const register = (subject: string, schema: string) => registry.add(subject, sourceOf(schema), { api: 'registry' })
  const decode = (choice: string, payload: Buffer) =>
    decodeRecord(catalog, choice, recordOf('t', payload), () => undefined, new Slicer(clock))
  return { registry, catalog, register, decode }
}

test('decode reads the message that it names', async () => {
  const { catalog, register, decode } = await open()
  const { id } = await register('plant', PLANT)
  await register('plant#Alarm.Part', PLANT)
  const payload = field(1, 7)
  const results = { plant: 't', 'plant#Alarm': 'code', 'plant:1#plant.Alarm.Part': 'n', 'auto#Alarm': 'code', 'plant#Alarm.Part': 't' }
  for (const [choice, key] of Object.entries(results)) assert.deepEqual(await decode(choice, payload), { value: { [key]: 7 } }, choice)

  assert.deepEqual(await decode('plant#Alarm', Buffer.of(0, 0, 0, 0, id, 2, 2, ...payload)), { value: { code: 7 } })
  await assert.rejects(decode('plant#Alarm', Buffer.of(0, 0, 0, 0, id, 0, ...payload)), /names the message Reading, not Alarm/)
  for (const problem of [await catalog.problemWith('plant#Alram'), await decode('plant#Alram', payload)])
    assert.equal(problem, "the schema has no message 'Alram'; it declares Reading, Alarm")
})

const FILES = {
  proto3: `syntax = "proto3"; package plant.v1; import public "google/protobuf/timestamp.proto";
    enum Unit { option allow_alias = true; NONE = 0; ZERO = 0; BELOW = -1; }
    message Reading {
      message Tag { Unit unit = 1; }
      optional sint64 device_id = 1; map<string, Tag> tag_values = 2;
      oneof value { double real = 3; google.protobuf.Timestamp at = 4 [json_name = "t"]; }
      repeated fixed32 samples = 5 [packed = false];
    }`,
  proto2: String.raw`message Old {
      message First {} required string text = 1 [default = "é\n\"{"]; optional bytes raw = 2 [default = "\001a"];
      repeated group Part = 3 { optional double ratio = 1 [default = -1.5]; } message Last {} extensions 100 to max;
    }
    extend Old { optional Old next = 100; }`,
  editions: `edition = "2023"; option features.field_presence = IMPLICIT;
    message New { int32 n = 1 [features.field_presence = LEGACY_REQUIRED]; New next = 2 [features.message_encoding = DELIMITED]; }`,
}

for (const [syntax, text] of Object.entries(FILES))
  test(`the text of a ${syntax} descriptor gives that descriptor, and keeps its id`, async () => {
    const { registry, register } = await open()
    const descriptor = await registry.parsed.serialize(sourceOf(text))
    const version = await register('s', descriptor)
    const printed = await registry.parsed.print(version)
    assert.ok(protobuf.parse(printed).root.nestedArray.length > 0)
    assert.equal(await registry.parsed.serialize(sourceOf(printed)), descriptor, printed)
    assert.equal((await register('s', printed)).id, version.id)
  })

test('the text of a descriptor keeps the index of a message that follows a map entry', async () => {
  const { registry, register, decode } = await open()
  const text = 'syntax = "proto3"; message M { map<string, int32> m = 1; message Inner { int32 n = 1; } }'
  const serialized = await register('descriptor', await registry.parsed.serialize(sourceOf(text)))
  const printed = await register('text', await registry.parsed.print(serialized))
  for (const { id } of [serialized, printed])
    assert.deepEqual(await decode('auto', Buffer.of(0, 0, 0, 0, id, 4, 0, 2, ...field(1, 7))), { value: { n: 7 } })
})

test('options, reservations and services are printed, and a name never becomes syntax', async () => {
  const { registry } = await open()
  const print = (...fields: readonly Buffer[]) =>
    registry.parsed.print(sourceOf(Buffer.concat([field(1, 'a.proto'), ...fields]).toString('base64')))
  const text = await print(
    message(4, field(1, 'M'), message(9, field(1, 2), field(2, 5)), field(10, 'old')),
    message(6, field(1, 'S'), message(2, field(1, 'Get'), field(2, '.M'), field(3, '.M'), field(6, 1))),
    message(8, field(1, 'com.plant'), field(9, 2)),
  )
  assert.equal(
    text.replace(/\s+/g, ' '),
    'syntax = "proto2"; option java_package = "com.plant"; option optimize_for = CODE_SIZE; ' +
      'message M { reserved 2 to 4; reserved "old"; } service S { rpc Get(.M) returns (stream .M); } ',
  )
  assert.doesNotMatch(await print(message(4, field(1, 'A {} message B'))), /message/)
})
