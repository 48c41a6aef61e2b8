// SPDX-License-Identifier: Apache-2.0
// Confluent's serializers for Python and JavaScript with their defaults, and an API key that has only the role registry.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { withoutPackage } from '../optional-package.ts'
import { temporaryDirectory } from '../server-process.ts'
import { startKafkaNode } from './kafka-nodes.ts'
import { RECENT_PYTHON, WITHOUT_RECENT_PYTHON } from './recent-librdkafka.ts'

const PACKAGE = '@confluentinc/schemaregistry'
const VALUE = { item: 'valve', due: { year: 2031 } }
const DUE = { type: 'record', name: 'Due', fields: [{ name: 'year', type: { type: 'int' } }] }
const FILES = {
  value: JSON.stringify(VALUE),
  'order.avsc': JSON.stringify({
    type: 'record',
    name: 'Order',
    namespace: 'shop',
    fields: [
      { name: 'item', type: 'string' },
      { name: 'due', type: DUE },
    ],
  }),
  'order.json': JSON.stringify({
    title: 'Order',
    type: 'object',
    properties: { item: { type: 'string', pattern: '^(?!_)' }, due: { type: 'object' } },
  }),
  'marks.proto': `syntax = "proto3"; package shop; import "google/protobuf/descriptor.proto";
    extend google.protobuf.FieldOptions { bool indexed = 51000; }`,
  'order.proto': `syntax = "proto3"; package shop; import "google/type/date.proto"; import "marks.proto"; option java_package = "org.shop";
    message Note {} message Order { string item = 1 [(indexed) = true]; google.type.Date due = 2; map<string, Note> notes = 3; optional bool paid = 4; }`,
  'google/type/date.proto': 'syntax = "proto3"; package google.type; message Date { int32 year = 1; }',
}
const run = promisify(execFile)

test("Confluent's serializers", { skip: WITHOUT_RECENT_PYTHON || withoutPackage(PACKAGE) }, async (context) => {
  const cwd = temporaryDirectory(context)
  mkdirSync(join(cwd, 'google/type'), { recursive: true })
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(cwd, name), text)
  await run('protoc', ['--python_out=.', '--descriptor_set_out=set', '--include_imports', 'order.proto', 'marks.proto'], { cwd })
  const node = await startKafkaNode(context, { settings: [`admin.password=${PASSWORD}`] })
  const api = await ConnectorApi.login(node.process.httpPort)
  const { secret } = (await api.ask('POST', '/api-keys', { name: 'shop', role: 'registry' })) as { secret: string }
  const [url, userInfo] = [`http://127.0.0.1:${node.process.httpPort}/registry`, `shop:${secret}`]
  const require = createRequire(import.meta.url)
  const confluent = require(PACKAGE)
  const connect = () =>
    new confluent.SchemaRegistryClient({ baseURLs: [url], basicAuthCredentials: { credentialsSource: 'USER_INFO', userInfo } })
  const roundTripInPython = async (prefix: string): Promise<void> => {
    const script = resolve('test/cluster/kafka/confluent-serializers.py')
    const { stdout } = await run(RECENT_PYTHON ?? '', [script, node.bootstrap, url, userInfo, prefix], { cwd })
    assert.deepEqual(JSON.parse(`[${stdout.trim().split('\n')}]`), [VALUE, VALUE, VALUE])
  }

  await context.test('Python finds the schemas that were registered from their files', async () => {
    const client = connect()
    const references = [{ name: 'marks.proto', subject: 'marks.proto', version: 1 }]
    await client.register('marks.proto', { schemaType: 'PROTOBUF', schema: FILES['marks.proto'] })
    await client.register('declared-protobuf-value', { schemaType: 'PROTOBUF', schema: FILES['order.proto'], references })
    await client.register('declared-avro-value', { schema: FILES['order.avsc'] })
    await client.register('declared-json-value', { schemaType: 'JSON', schema: FILES['order.json'] })
    await roundTripInPython('declared')
  })

  await context.test('Python registers its own schemas', () => roundTripInPython('python'))

  await context.test('JavaScript registers its own schemas, or uses the latest of another client', async () => {
    const { createFileRegistry, fromBinary, fromJson, toJson } = require('@bufbuild/protobuf')
    const files = fromBinary(require('@bufbuild/protobuf/wkt').FileDescriptorSetSchema, readFileSync(join(cwd, 'set')))
    const order = createFileRegistry(files).getMessage('shop.Order')
    const configs = { js: { autoRegisterSchemas: true }, python: { useLatestVersion: true }, declared: { useLatestVersion: true } }
    for (const format of ['Avro', 'Json', 'Protobuf'])
      for (const [prefix, config] of Object.entries(configs)) {
        const [topic, isProtobuf] = [`${prefix}-${format.toLowerCase()}`, format === 'Protobuf']
        const serializer = new confluent[`${format}Serializer`](connect(), confluent.SerdeType.VALUE, { ...config })
        if (isProtobuf) serializer.registry.add(order)
        const bytes = await serializer.serialize(topic, isProtobuf ? fromJson(order, VALUE) : VALUE)
        const value = await new confluent[`${format}Deserializer`](connect(), confluent.SerdeType.VALUE, {}).deserialize(topic, bytes)
        assert.equal(JSON.stringify(isProtobuf ? toJson(order, value) : value), FILES.value, topic)
      }
  })

  await context.test('the key cannot publish over HTTP', async () => {
    await api.set('orders', { type: 'http-source' })
    await api.until('orders', ({ state }) => state === 'running')
    const response = await fetch(new URL('/ingest/orders/a', url), {
      method: 'POST',
      body: '1',
      headers: { authorization: `Bearer ${userInfo}` },
    })
    assert.equal(response.status, 403)
  })
})
