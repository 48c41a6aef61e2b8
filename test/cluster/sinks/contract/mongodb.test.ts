// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BSON, MongoClient } from 'mongodb'
import { payloadOf } from '#contract/record/payload'
import { MONGODB_SINK } from '../../../../src/connector/sink/mongodb/mongodb-sink.ts'
import { startMongodb } from '../message-servers.ts'
import { openSink, recordAt, writeWithRetry } from '../open-sink.ts'
import type { DestinationOptions } from './adapter.ts'
import type { Header } from './messages.ts'
import { sinkContract } from './sink-contract.ts'

/** Canonical Extended JSON, which names the type of every number. */
const typed = (value: unknown): unknown => BSON.EJSON.serialize(value, { relaxed: false })

/** Payloads whose numbers JSON.parse does not read exactly. */
const EXACT: Readonly<Record<string, unknown>> = {
  '64-bit integers': { serial: { $numberLong: '9007199254740993' }, ns: { $numberLong: '1769851800123456789' } },
  'trailing zero': { temp: { $numberDouble: '21.0' } },
}

test('the MongoDB sink keeps the contract', async (context) => {
  const server = await startMongodb(context, ['--setParameter', 'enableTestCommands=1'])
  if (server === undefined) return
  const urlOf = (port: number): string => `mongodb://127.0.0.1:${port}/plant`
  const client = new MongoClient(urlOf(server.port), { serverSelectionTimeoutMS: 5000 })
  const find = async (name: string, value: unknown): Promise<readonly unknown[]> => {
    const { cursor } = await client.db().command({ find: name, projection: { value } }, { promoteValues: false })
    return (cursor as { firstBatch: { value: unknown }[] }).firstBatch.map((document) => typed(document.value))
  }
  const destination = ({ name, port }: DestinationOptions, value = '$payload') => ({
    settings: { url: urlOf(port), collection: name },
    read: () => find(name, value),
  })
  const failInserts = (mode: string) =>
    client.db('admin').command({ configureFailPoint: 'failCommand', mode, data: { failCommands: ['insert'], errorCode: 10107 } })
  context.after(() => client.close())

  await sinkContract(context, {
    type: MONGODB_SINK,
    port: server.port,
    destination,
    messages: (options) => ({
      ...destination(options),
      read: async () => {
        const row = ['$payload', '$topic', { $toString: { $toLong: '$time' } }, { $toString: '$qos' }, '$retain', '$properties']
        const rows = (await find(options.name, row)) as readonly [unknown, string, string, string, boolean, Header[] | null][]
        return rows.map(([payload, key, time, qos, retain, headers]) => ({
          payload,
          key,
          timeMs: Number(time),
          qos: Number(qos),
          retain,
          headers: headers ?? [],
        }))
      },
    }),
    expected: ({ name, bytes, json }) => {
      if (json !== undefined) return EXACT[name] ?? typed(JSON.parse(json))
      const payload = payloadOf({ payload: bytes })
      return typeof payload === 'string' ? payload : { $binary: { base64: bytes.toString('base64'), subType: '00' } }
    },
    deduplicates: true,
    shortTimeout: { timeout: '1s' },
    columns: {
      destination: (options) => destination(options, '$payload.v'),
      cases: {
        numbers: [
          ['-9223372036854775808', { $numberLong: '-9223372036854775808' }],
          ['18446744073709551615', { $numberDecimal: '18446744073709551615' }],
          ['0.12345678901234567890123', { $numberDecimal: '0.12345678901234567890123' }],
          ['1e400', { $numberDecimal: '1E+400' }],
          ['-0', { $numberDouble: '-0.0' }],
          ['1'.repeat(35), /Decimal128/],
        ],
        'names and nesting': [
          ['{"a.b":"x"}', { 'a.b': 'x' }],
          ['{"a\\u0000":1}', /NUL/],
          ['"\\ud83d"', /surrogate/],
          [`${'['.repeat(220)}${']'.repeat(220)}`, /nest|deep|depth/],
        ],
      },
    },
    poison: async (options) => {
      await client.db().command({ create: options.name, validator: { 'payload.v': { $gt: 0 } } })
      return { ...destination(options), payload: '{"v":-1}', reason: /validation/ }
    },
    throttled: async (options) => {
      await failInserts('alwaysOn')
      return { ...destination(options), release: () => failInserts('off') }
    },
  })

  await context.test('a time series collection stores a repeated record once, also after a restart', async (at) => {
    await client.db().command({ create: 'series', timeseries: { timeField: 'ts', metaField: 'topic' } })
    const records = [recordAt(1), recordAt(2, { _bsontype: 'Long' }, { fields: { ts: 1_769_851_801 } }), recordAt(3)]
    for (const batch of [records.slice(0, 2), records, records]) {
      const sink = await openSink(at, MONGODB_SINK, { url: urlOf(server.port), collection: 'series' })
      assert.deepEqual(await writeWithRetry(sink, batch), { kind: 'done', refused: [] })
    }
    const times = await find('series', { $toString: '$ts' })
    assert.deepEqual(times.toSorted(), ['2026-01-31T09:30:00.000Z', '2026-01-31T09:30:00.000Z', '2026-01-31T09:30:01.000Z'])
  })
})
