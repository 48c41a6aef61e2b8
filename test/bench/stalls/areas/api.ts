// SPDX-License-Identifier: Apache-2.0
// Requests to the admin API, the schema registry and HTTP ingest: truncated, deep, wide, compressed and large.
import { gzipSync } from 'node:zlib'
import { MIB, type ProbedNode, type Scenario } from '../scenario.ts'

const PUBLISH = 'POST /api/v1/publish'
const JSON_TYPE = 'application/json'
const FORM_TYPE = 'application/x-www-form-urlencoded'

const fill = (unit: string, mebibytes: number): string => unit.repeat((mebibytes * MIB - 200) / Buffer.byteLength(unit))
const list = (item: string, count: number): string => `[${new Array(count).fill(item)}]`

const sends = (name: string, call: string, status: number, body: () => string): Scenario => ({
  name,
  run: (node) => node.http(call, status, body()),
})

const topicTables = (count: number): string => JSON.stringify(Array.from({ length: count }, (_, at) => ({ filter: `t${at}` })))
const setsTables = (name: string, status: number, text: () => string): Scenario =>
  sends(`a table string with ${name}`, 'PATCH /api/v1/config', status, () => JSON.stringify({ values: { topic: text() } }))

const publishes = (name: string, status: number, payload: () => string, encoding = 'plain'): Scenario =>
  sends(`publish ${name}`, PUBLISH, status, () => `{"topic":"large","qos":1,"payloadEncoding":"${encoding}","payload":${payload()}}`)

const ingests = (name: string, status: number, type: string, body: () => string): Scenario => ({
  name: `ingest ${name}`,
  async prepare({ api }) {
    await api.set('in', { type: 'http-source' })
    await api.until('in', ({ state }) => state === 'running')
  },
  run: (node) => node.http('POST /ingest/in', status, body(), { 'content-type': type }),
})

async function retainPages(node: ProbedNode): Promise<void> {
  const payloads = ['\x01'.repeat(65_536), list('{}', 21_000)]
  for (let at = 0; at < 300; at++)
    await node.api.ask('POST', '/publish', { topic: `page/${at}`, qos: 1, retain: true, payload: payloads[at % 2] })
}

const reads = (name: string, path: string): Scenario => ({
  name: `page of ${name}, 64 KiB each`,
  run: (node) => node.http(`GET /api/v1/${path}topic=page/%23&limit=1000&payload=json`, 200),
})

export const SCENARIOS: readonly Scenario[] = [
  { name: 'the first OpenAPI document', run: (node) => node.http('GET /api/openapi.json', 200) },
  { name: 'metrics', run: (node) => node.http('GET /metrics', 200) },
  sends('truncated login', 'POST /api/v1/login', 400, () => `{"username":"${'\\"'.repeat(8000)}`),
  sends('truncated schema, 1 MiB', 'POST /registry/subjects/s', 400, () => `{"schema":"${fill('\\"', 1)}`),
  sends('9,990 invalid schema references', 'POST /registry/subjects/s', 422, () => `{"schema":"1","references":${list('{}', 9990)}}`),
  sends('1 MiB of opening brackets', 'PATCH /api/v1/config', 400, () => fill('[', 1)),
  sends('1 MiB of empty objects', 'PATCH /api/v1/config', 413, () => `[${fill('{},', 1)}0]`),
  sends('9,990 unknown configuration keys', 'PATCH /api/v1/config', 400, () =>
    JSON.stringify({ values: Object.fromEntries(Array.from({ length: 9990 }, (_, at) => [`mqtt.unknown_key_${at}`, 1])) }),
  ),
  sends('a configuration key of 1 MiB', 'PATCH /api/v1/config', 400, () => `{"values":{"${fill('k', 1)}":1}}`),
  setsTables('256 KiB of empty tables', 400, () => `[${fill('{},', 0.25)}{}]`),
  setsTables('256 KiB of opening brackets', 400, () => fill('[', 0.25)),
  setsTables('1 MiB of valid tables', 413, () => topicTables(40_000)),
  setsTables('13,000 valid tables', 413, () => topicTables(13_000)),
  setsTables('4,990 valid tables', 200, () => topicTables(4990)),
  sends('9,990 unknown topic settings', 'PUT /api/v1/topic-settings/t', 400, () =>
    JSON.stringify({ settings: Object.fromEntries(Array.from({ length: 9990 }, (_, at) => [`unknown_key_${at}`, {}])) }),
  ),
  sends(
    '9,990 invalid connector settings',
    'PUT /api/v1/connectors/c',
    400,
    () => `{"settings":{"type":"http-source","keys":${list('{}', 9990)}}}`,
  ),
  { name: '64 MiB compressed', run: (node) => node.http(PUBLISH, 400, gzipSync(Buffer.alloc(64 * MIB)), { 'content-encoding': 'gzip' }) },
  publishes('16 MiB of text', 204, () => `"${fill('ä€', 16)}"`),
  publishes('24 MiB of escapes', 204, () => `"${fill('\\u00e4', 24)}"`),
  publishes('21 MiB of base64', 204, () => `"${fill('AAAA', 21)}"`, 'base64'),
  publishes('16 MiB of empty objects', 204, () => `[${fill('{},', 16)}0]`),
  publishes('a number of 24 MiB', 204, () => fill('7', 24)),
  publishes('24 MiB, truncated', 400, () => `"${fill('\\"', 24)}`),
  ingests('10,000 messages', 204, JSON_TYPE, () => list(list('1.0', 100), 10_000)),
  ingests('1.4 million messages', 413, JSON_TYPE, () => `[${fill('{},', 4)}0]`),
  ingests('4 MiB of opening brackets', 400, JSON_TYPE, () => fill('[', 4)),
  ingests('a form of a million fields', 413, FORM_TYPE, () => fill('a=1&', 4)),
  ingests('a form field of 4 MiB', 204, FORM_TYPE, () => `a=${fill('%C3%A4+"', 4)}`),
  { ...reads('messages', 'messages?'), prepare: retainPages },
  reads('retained messages', 'retained?'),
  reads('search results', 'messages?order=oldest&'),
]
