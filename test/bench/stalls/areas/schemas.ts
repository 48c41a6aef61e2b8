// SPDX-License-Identifier: Apache-2.0
// Schemas and payloads at the size limits, shaped to make compilation, comparison and validation expensive.
import { RawClient } from '../../../cluster/raw-client.ts'
import { encodePublish } from '../../../conformance/harness/wire.ts'
import { times } from '../../../unit/schema/languages.ts'
import type { ProbedNode, Scenario } from '../scenario.ts'

type Language = 'JSON' | 'AVRO' | 'PROTOBUF'

const JSON_BODY = { 'content-type': 'application/json' }
const textOf = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value))
const members = (count: number, make: (at: number) => unknown): object => Object.fromEntries(times(count, (at) => [`p${at}`, make(at)]))
const list = (count: number, item: string): string => `[${times(count, () => item).join()}]`
const proto = (count: number, make: (at: number) => string): string => `syntax="proto3"; message M{${times(count, make).join('')}}`
const mapField = (at: number): string => `map<bool,M>f${at}=${at + 1};`
const subjectOf = (name: string): string => name.replace(/\W+/g, '-')

const post = (node: ProbedNode, path: string, schemaType: Language, schema: unknown, status = 200): Promise<string> =>
  node.http(`POST /registry/${path}`, status, JSON.stringify({ schemaType, schema: textOf(schema) }), JSON_BODY)

/** Registers the schema, compares `later` with it, and fetches it. */
const register = (name: string, language: Language, schema: unknown, later = schema): Scenario => ({
  name: `register ${name}`,
  run: async (node) => {
    const path = `subjects/${subjectOf(name)}/versions`
    await post(node, path, language, schema)
    await post(node, `compatibility/${path}`, language, later)
    return await node.http(`GET /registry/${path}/1?format=serialized`, 200)
  },
})

const check = (name: string, language: Language, schema: unknown, payload: unknown): Scenario => ({
  name: `check ${name}`,
  prepare: (node) => post(node, `subjects/${subjectOf(name)}/versions`, language, schema),
  run: (node) => node.http(`POST /api/v1/schemas/${subjectOf(name)}/check`, 200, JSON.stringify({ payload: textOf(payload) }), JSON_BODY),
})

const BRANCHES = times(2500, (at) => ({ required: [`p${at}`] }))
const repeated = (schema: object): object => ({ allOf: times(500, () => schema) })

export const SCENARIOS: readonly Scenario[] = [
  register('1000 references to 1000 fields', 'JSON', {
    $defs: { a: { properties: members(1000, () => ({ type: 'number' })) } },
    properties: members(1000, () => ({ $ref: '#/$defs/a' })),
  }),
  register('20000 subschemas', 'JSON', { allOf: times(20_000, () => ({})) }),
  register('1500 patterns', 'JSON', { properties: members(1500, (at) => ({ pattern: `^${at}-[a-z]+$` })) }),
  register('reordered branches', 'JSON', { anyOf: BRANCHES }, { anyOf: [...BRANCHES].reverse() }),
  register('a growing enum', 'JSON', { enum: times(23_000, Number) }, { enum: times(23_001, Number) }),
  {
    name: 'register 2000 large patterns',
    run: (node) =>
      node.http(
        'POST /api/v1/schemas/large',
        400,
        JSON.stringify({ type: 'json', schema: textOf({ allOf: times(2000, (at) => ({ pattern: `${at}.{1,999}` })) }) }),
        JSON_BODY,
      ),
  },
  register(
    'a union of 2800 records',
    'AVRO',
    times(2800, (at) => ({ type: 'record', name: `R${at}`, fields: [] })),
  ),
  register(
    'a first message',
    'PROTOBUF',
    proto(1, () => 'int32 a=1;'),
  ),
  register(
    '8000 fields',
    'PROTOBUF',
    proto(8000, (at) => `bool f${at}=${at + 1};`),
  ),
  register('5400 maps', 'PROTOBUF', proto(5400, mapField)),
  {
    name: 'normalize 5400 maps',
    prepare: (node) => post(node, 'subjects/normalized/versions', 'PROTOBUF', proto(5400, mapField)),
    run: (node) =>
      post(
        node,
        'subjects/normalized?normalize=true',
        'PROTOBUF',
        proto(5400, (at) => mapField(5399 - at)),
      ),
  },
  register(
    '2800 nested messages',
    'PROTOBUF',
    proto(1400, (at) => `message M${at}{N${1399 - at} a=1;message N${at}{}}`),
  ),
  check(
    '25000 readings',
    'JSON',
    { items: { required: ['t'], properties: { t: { multipleOf: 0.1 }, id: { type: 'string' } } } },
    list(25_000, '{"t":21.50,"id":"sensor-1234567"}'),
  ),
  {
    name: '100 pipelined MQTT publishes that each use up their budget',
    async prepare(node) {
      await post(node, 'subjects/pipelined/versions', 'JSON', { items: { oneOf: BRANCHES } })
      await node.http('PUT /api/v1/topic-settings/pipelined', 200, '{"settings":{"filter":"pipelined","schema":"pipelined"}}')
    },
    async run({ server }) {
      const { client } = await RawClient.connect(server.port, 'pipelined', { protocolVersion: 5 })
      const packets = times(100, (at) => encodePublish(5, { topic: 'pipelined', payload: list(300, '{"p7":1}'), qos: 1, packetId: at + 1 }))
      client.sendBytes(Buffer.concat(packets))
      const reasonCodes = new Set<unknown>()
      for (const _ of packets) reasonCodes.add((await client.next('puback')).reasonCode)
      await client.disconnect()
      return `puback ${[...reasonCodes]}`
    },
  },
  check('a documented enum', 'JSON', { items: { oneOf: times(250, (at) => ({ const: at })) } }, list(250_000, '249')),
  check('many branches', 'JSON', { items: { oneOf: BRANCHES } }, list(80_000, '{"p7":1}')),
  check('exact bounds', 'JSON', { items: repeated({ minimum: 1 }) }, list(250_000, '1.0')),
  check('exact multiples', 'JSON', { items: repeated({ multipleOf: 7 }) }, list(200_000, '7e99')),
  check('unique numbers', 'JSON', repeated({ uniqueItems: true }), times(160_000, Number)),
  check(
    'unique objects',
    'JSON',
    repeated({ uniqueItems: true }),
    times(70_000, (a) => ({ a })),
  ),
  check(
    'unevaluated properties',
    'JSON',
    repeated({ unevaluatedProperties: true }),
    members(78_000, () => 1),
  ),
  check('timestamps', 'JSON', { items: repeated({ format: 'date-time' }) }, list(35_000, '"2026-01-31T09:30:00Z"')),
  check('a simple pattern', 'JSON', { items: repeated({ pattern: '^s-[0-9]+$' }) }, list(80_000, '"s-12345"')),
  check('addresses', 'JSON', { items: repeated({ format: 'ipv6' }) }, list(100_000, '"::1"')),
  check('a slow pattern', 'JSON', { items: { not: { pattern: '[ab]*a[ab]{200}[cd]' } } }, list(400, `"${'a'.repeat(2000)}"`)),
  check(
    'Avro values without bytes',
    'AVRO',
    { type: 'array', items: { type: 'record', name: 'R', fields: times(2000, (at) => ({ name: `f${at}`, type: 'null' })) } },
    '~'.repeat(1_000_000),
  ),
  check(
    'Protobuf fields',
    'PROTOBUF',
    proto(1, () => 'int32 a=8;'),
    '@A'.repeat(500_000),
  ),
]
