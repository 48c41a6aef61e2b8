// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CLICKHOUSE_SINK } from '../../../../src/connector/sink/clickhouse/clickhouse-sink.ts'
import { openSink, recordAt, refusedOf } from '../open-sink.ts'
import { startClickhouse } from '../web-servers.ts'
import type { ColumnCases, DestinationOptions } from './adapter.ts'
import { behindRateLimiter } from './rate-limiter.ts'
import { linesIn } from './record-files.ts'
import { sinkContract } from './sink-contract.ts'

const INVALID_PAYLOAD = /does not fit the column v/
const COLUMNS: ColumnCases = {
  UInt8: [
    ['255', '255'],
    ['21.0', '21'],
    ['"7"', '7'],
    ['true', '1'],
    ['256', INVALID_PAYLOAD],
    ['-1', INVALID_PAYLOAD],
    ['21.5', INVALID_PAYLOAD],
    ['null', INVALID_PAYLOAD],
  ],
  Int64: [
    ['-9007199254740993', '-9007199254740993'],
    ['1e3', '1000'],
    ['9223372036854775808', INVALID_PAYLOAD],
  ],
  UInt64: [['18446744073709551615', '18446744073709551615']],
  'Nullable(Int16)': [
    ['null', '\\N'],
    ['-5', '-5'],
    ['40000', INVALID_PAYLOAD],
  ],
  Float32: [
    ['21.5', '21.5'],
    ['16777217', INVALID_PAYLOAD],
    ['1e39', INVALID_PAYLOAD],
  ],
  Float64: [
    ['48.137154', '48.137154'],
    ['9007199254740993', INVALID_PAYLOAD],
    ['12E45678', INVALID_PAYLOAD],
  ],
  'Decimal(18, 2)': [
    ['1234567890123456.78', '1234567890123456.78'],
    ['1.250', '1.25'],
    ['1.255', INVALID_PAYLOAD],
    ['1e16', INVALID_PAYLOAD],
  ],
  String: [
    ['"温度"', '温度'],
    ['21.0', '21.0'],
    ['{"a":9007199254740993}', '{"a":9007199254740993}'],
  ],
  'FixedString(2)': [
    ['"ab"', 'ab'],
    ['"abc"', /Code: 131/],
  ],
  Date: [
    ['"2026-01-31"', '2026-01-31'],
    ['"1960-01-01"', INVALID_PAYLOAD],
    ['"2026-02-30"', INVALID_PAYLOAD],
  ],
  DateTime: [
    ['1769851800', '2026-01-31 09:30:00'],
    ['1769851801000', '2026-01-31 09:30:01'],
    ['"2026-01-31T10:30:02+01:00"', '2026-01-31 09:30:02'],
    ['"2026-01-31 09:30:03"', '2026-01-31 09:30:03'],
    ['1769851800500', INVALID_PAYLOAD],
    ['"2200-01-01T00:00:00Z"', INVALID_PAYLOAD],
  ],
  'Array(UInt8)': [
    ['[1,2]', '[1,2]'],
    ['[1,300]', INVALID_PAYLOAD],
  ],
}

test('the ClickHouse sink keeps the contract', async (context) => {
  const server = await startClickhouse(context)
  if (server === undefined) return
  const query = async (body: string): Promise<readonly string[]> => {
    const response = await fetch(`http://127.0.0.1:${server.port}/`, { method: 'POST', body })
    const text = await response.text()
    assert.ok(response.ok, text)
    return linesIn(text)
  }
  const table = async ({ name, port }: DestinationOptions, columns: string) => {
    await query(`create table ${name} (id String, ${columns}) engine = ReplacingMergeTree order by id`)
    return { url: `http://127.0.0.1:${port}`, table: name }
  }
  const destination = async (options: DestinationOptions) => ({
    settings: await table(options, "time DateTime, retain UInt8, payload String, payload_base64 String, state Enum8('on' = 0)"),
    read: async () =>
      (await query(`select hex(payload), payload_base64 from ${options.name} final`)).map((row) => {
        const [hex = '', base64 = ''] = row.split('\t')
        return Buffer.concat([Buffer.from(hex, 'hex'), Buffer.from(base64, 'base64')])
      }),
  })
  await sinkContract(context, {
    type: CLICKHOUSE_SINK,
    port: server.port,
    destination,
    // This server is too old for the default table and its DateTime64.
    messages: async (options) => ({
      settings: await table(options, 'topic String, time String, qos UInt8, retain UInt8, payload String, payload_base64 String'),
      read: async () =>
        (await query(`select hex(topic), time, qos, retain, hex(payload), payload_base64 from ${options.name} final`)).map((row) => {
          const [topic = '', time = '', qos, retain, hex = '', base64 = ''] = row.split('\t')
          const payload = Buffer.concat([Buffer.from(hex, 'hex'), Buffer.from(base64, 'base64')])
          return { payload, key: String(Buffer.from(topic, 'hex')), timeMs: Date.parse(time), qos: Number(qos), retain: retain === '1' }
        }),
    }),
    expected: ({ bytes }) => bytes,
    deduplicates: true,
    shortTimeout: { timeout: '1s' },
    columns: {
      cases: COLUMNS,
      destination: async (options, column) => ({
        settings: await table(options, `v ${column}`),
        read: () => query(`select v from ${options.name} final`),
      }),
    },
    poison: async (options) => ({ ...(await destination(options)), payload: '{"state":"ajar"}', reason: /ajar/ }),
    throttled: behindRateLimiter(context, destination),
  })

  await context.test("a table without a payload column gets the payload's own id and time, and no empty rows", async (part) => {
    const settings = await table({ name: 'own', port: server.port }, 'time DateTime, mqtt_id String, temp Float64')
    const payloads = [{ id: 'pump-7', time: 1_700_000_000, temp: 20, mqtt_id: 'forged' }, { temp: 21 }, '{"temp":NaN}', { other: 1 }]
    const records = payloads.map((payload, position) => recordAt(position, payload))
    assert.deepEqual(await refusedOf(await openSink(part, CLICKHOUSE_SINK, settings), records), [2, 3])
    assert.deepEqual(await query('select * from own order by temp'), [
      'pump-7\t2023-11-14 22:13:20\t7a7a7a7a-3-0\t20',
      '7a7a7a7a-3-1\t2026-01-31 09:30:00\t7a7a7a7a-3-1\t21',
    ])
  })

  await context.test('a wrong password or database blocks the connector', async (part) => {
    const host = `127.0.0.1:${server.port}`
    for (const settings of [{ url: `http://default:wrong@${host}` }, { url: `http://${host}`, database: 'none' }])
      assert.equal((await (await openSink(part, CLICKHOUSE_SINK, settings)).write([recordAt(1)])).kind, 'blocked')
  })
})
