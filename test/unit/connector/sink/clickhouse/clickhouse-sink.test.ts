// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { CLICKHOUSE_SINK } from '../../../../../src/connector/sink/clickhouse/clickhouse-sink.ts'
import { converterFor } from '../../../../../src/connector/sink/clickhouse/column-value.ts'
import { recordOf } from '../../sink-record.ts'
import { type Answer, openOverHttp, startMockServer } from '../mock-server.ts'

const failure = (code: number): Answer => ({ status: 500, body: `Code: ${code}. DB::Exception: as documented (version 25.8)` })
const COLUMNS = {
  id: 'String',
  topic: 'LowCardinality(String)',
  time: "DateTime64(3, 'UTC')",
  qos: 'UInt8',
  retain: 'Bool',
  payload: 'String',
  payload_base64: 'String',
  temp: 'Float64',
}
const DESCRIPTION: Answer = {
  status: 200,
  body: Object.entries(COLUMNS)
    .map(([name, type]) => `${JSON.stringify({ name, type, default_type: '' })}\n`)
    .join(''),
}

it('a missing table is created, and a retried batch has the same deduplication token', async (context) => {
  const inserts: { readonly token: string | null; readonly rows: readonly Readonly<Record<string, unknown>>[] }[] = []
  let isThere = false
  const url = await startMockServer(context, (request, body) => {
    const parameters = new URL(String(request.url), 'http://host').searchParams
    const query = String(parameters.get('query'))
    if (query.startsWith('create table if not exists `default`.`rooms` ')) isThere = true
    else if (!isThere) return failure(60)
    else if (query.startsWith('describe')) return DESCRIPTION
    else
      inserts.push({
        token: parameters.get('insert_deduplication_token'),
        rows: body
          .trimEnd()
          .split('\n')
          .map((line) => JSON.parse(line)),
      })
    return { status: 200 }
  })
  const sink = openOverHttp(context, CLICKHOUSE_SINK, { url, table: 'rooms' })
  const records = [recordOf('a', { temp: 20, id: 'of the sensor' }), recordOf('b', Buffer.from([255]), { id: '7a7a7a7a-3-43' })]
  for (const some of [records, records, records.slice(1)]) assert.deepEqual(await sink.write(some), { kind: 'done', refused: [] })
  const [first, second, third] = inserts
  assert.equal(first?.token, second?.token)
  assert.notEqual(first?.token, third?.token)
  const common = { time: '2026-01-31T09:30:00.000Z', qos: 1, retain: false }
  assert.deepEqual(first?.rows, [
    { temp: 20, id: '7a7a7a7a-3-42', topic: 'a', ...common, payload: '{"temp":20,"id":"of the sensor"}', payload_base64: '' },
    { id: '7a7a7a7a-3-43', topic: 'b', ...common, payload: '', payload_base64: '/w==' },
  ])
})

it('error codes are classified as transient, configuration or record errors', async (context) => {
  const kinds = { 27: 'refused', 117: 'refused', 242: 'retry', 252: 'retry', 497: 'blocked', 516: 'blocked', 60: 'blocked', 691: 'suspect' }
  for (const [code, kind] of Object.entries(kinds)) {
    const url = await startMockServer(context, (_, rows) => (rows === '' ? DESCRIPTION : failure(Number(code))))
    assert.equal((await openOverHttp(context, CLICKHOUSE_SINK, { url }).write([recordOf('t', '')])).kind, kind, code)
  }
  assert.equal(CLICKHOUSE_SINK.schema.safeParse({ url: 'http://host:8123', table: 'a`; drop table b' }).success, false)
})

it('values are fitted to the column types of newer servers', () => {
  for (const [type, value, expected] of [
    ["DateTime64(3, 'UTC')", 1_769_851_800, '2026-01-31T09:30:00.000000000Z'],
    ['DateTime64(9)', 1_769_851_800_123_456_789n, '2026-01-31T09:30:00.123456789Z'],
    ['DateTime64(3)', '2026-01-31T09:30:00.1234Z', undefined],
    ['Date32', '1960-01-01', '1960-01-01'],
    ['LowCardinality(Nullable(String))', null, null],
    ['Map(String, UInt8)', { a: 1 }, { a: 1n }],
    ['Map(String, UInt8)', { a: 256 }, undefined],
  ] as const)
    assert.deepEqual(converterFor(type)(value), expected, type)
})
