// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { isUtf8 } from 'node:buffer'
import { type TestContext, test } from 'node:test'
import { INFLUXDB_SINK } from '../../../../src/connector/sink/influxdb/influxdb-sink.ts'
import { until } from '../../eventually.ts'
import { openSink, recordAt, writeWithRetry } from '../open-sink.ts'
import { startInfluxdb, startVictoriaMetrics } from '../web-servers.ts'
import type { ColumnCases, DestinationOptions } from './adapter.ts'
import { behindRateLimiter } from './rate-limiter.ts'
import { parseDigits } from './record-files.ts'
import { sinkContract } from './sink-contract.ts'

const digits = (number: string) => ({ number })
/** Test cases by field template. */
const FIELDS: ColumnCases = {
  '${payload.v}': [
    ['21', digits('21')],
    ['21.5', digits('21.5')],
    ['1E+3', digits('1000')],
    ['9007199254740993', /integer field/],
    ['12E45678', /float field/],
    ['"warm"', /conflict/],
    ['null', /none of the fields/],
  ],
  '${payload.v}i': [
    ['-9007199254740993', digits('-9007199254740993')],
    ['21.0', digits('21')],
    ['21.5', /64-bit/],
    ['9223372036854775808', /64-bit/],
  ],
  '"${payload.v}"': [
    ['89490200001234567891', '89490200001234567891'],
    ['"a\\nb"', /line break/],
    ['"\\ud83c"', /surrogate/],
  ],
}

const ROOM = { measurement: 'rooms', tags: { room: '${payload.room}' }, fields: { temp: '${payload.temp}', note: '${payload.note}' } }

test('InfluxDB has a point for each message, and its errors are actionable', async (context) => {
  const server = await startInfluxdb(context)
  if (server === undefined) return
  const address = `http://root:secret@127.0.0.1:${server.port}`
  const url = `${address}/write?db=plant`
  const ask = async (q: string): Promise<readonly (readonly unknown[])[]> => {
    const headers = { authorization: `Basic ${Buffer.from('root:secret').toString('base64')}` }
    const response = await fetch(`http://127.0.0.1:${server.port}/query?db=plant&epoch=ns`, {
      method: 'POST',
      headers,
      body: new URLSearchParams({ q }),
    })
    const { results, error } = parseDigits(await response.text()) as {
      readonly error?: string
      readonly results?: readonly { readonly series?: readonly { readonly values: readonly (readonly unknown[])[] }[] }[]
    }
    assert.equal(error, undefined)
    return results?.[0]?.series?.[0]?.values ?? []
  }
  await ask("create user root with password 'secret' with all privileges")
  const part = (title: string, work: (part: TestContext) => Promise<void>): Promise<void> => context.test(title, work)

  await part('a missing database and a failed login are configuration errors', async (at) => {
    for (const wrong of [url, `${address}/write`, `${address}/`, url.replace('secret', 'wrong')])
      assert.equal((await (await openSink(at, INFLUXDB_SINK, { url: wrong, ...ROOM })).write([recordAt(1)])).kind, 'blocked', wrong)
    await ask('create database plant')
  })

  const measurement = ({ name, port }: DestinationOptions, fields: Readonly<Record<string, string>>) => ({
    settings: { url: `http://root:secret@127.0.0.1:${port}/write?db=plant`, measurement: name, fields },
    read: async () => (await ask(`select v from ${name}`)).map(([, value]) => value),
  })
  const destination = (options: DestinationOptions) => measurement(options, { v: '"${payload}"' })
  await sinkContract(context, {
    type: INFLUXDB_SINK,
    port: server.port,
    destination,
    messages: (options) => ({
      ...destination(options),
      read: async () =>
        (await ask(`select v, topic from ${options.name}`)).map(([time, payload, key]) => ({
          payload,
          key: String(key),
          timeMs: Number((time as { number: string }).number.slice(0, -6)),
        })),
    }),
    expected: ({ bytes }) => (!isUtf8(bytes) ? bytes.toString('base64') : bytes.includes('\n') ? /line break/ : bytes.toString()),
    deduplicates: true,
    shortTimeout: { timeout: '1s' },
    columns: { cases: FIELDS, destination: (options, v) => measurement(options, { v }) },
    poison: (options) => ({
      ...measurement(options, { v: '"${payload}"', n: '${payload.v}' }),
      payload: '{"v":"warm"}',
      reason: /conflict/,
    }),
    throttled: behindRateLimiter(context, destination),
  })

  await part("a point takes the device's time, to the nanosecond", async (at) => {
    const sink = await openSink(at, INFLUXDB_SINK, { url, measurement: 'timed', fields: { v: '${qos}' }, time: '${payload}' })
    await sink.write([recordAt(1, '1700000000.25'), recordAt(2, '1700000001123456789')])
    assert.deepEqual(
      (await ask('select v from timed')).map(([time]) => time),
      ['1700000000250000000', '1700000001123456789'].map(digits),
    )
  })

  await part('messages of the same millisecond stay distinct, and retries are idempotent', async (at) => {
    const sink = await openSink(at, INFLUXDB_SINK, { url, ...ROOM })
    const records = [1, 2, 3].map((position) => recordAt(position))
    for (const some of [records, records, records.slice(1)]) assert.deepEqual(await sink.write(some), { kind: 'done', refused: [] })
    assert.deepEqual(
      (await ask('select temp from rooms')).map(([, temp]) => temp),
      ['1', '2', '3'].map(digits),
    )
    await ask('drop measurement rooms')
  })

  await part('names and strings arrive unchanged, and values that the line protocol cannot encode are refused', async (at) => {
    const sink = await openSink(at, INFLUXDB_SINK, { url, ...ROOM, measurement: '${payload.name}' })
    const texts = ['C:\\a b\\c', 'x,y=1 z', '"quoted" \\"', "it's"]
    const records = texts.map((text, position) => recordAt(position, { name: 'of texts, all', room: text, note: text }))
    assert.deepEqual(await sink.write(records), { kind: 'done', refused: [] })
    assert.deepEqual(
      (await ask('select room, note from "of texts, all"')).map(([, ...values]) => values),
      texts.map((text) => [text, text]),
    )
    const wrong = [{ name: '#1', temp: 1 }, { name: 'a', temp: 1, room: 'end\\' }, { name: 'a' }, { temp: 1 }]
    const outcome = await sink.write([
      ...wrong.map((payload, position) => recordAt(position, payload)),
      recordAt(9, { name: 'a', temp: 1 }),
    ])
    assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index }) => index), [0, 1, 2, 3])
  })

  await part('a batch that is too large is refused', async (at) => {
    const sink = await openSink(at, INFLUXDB_SINK, { url, ...ROOM })
    const long = [4, 5].map((position) => recordAt(position, { note: 'x'.repeat(60_000) }))
    assert.equal((await sink.write(long)).kind, 'refused')
    for (const record of long) assert.equal((await sink.write([record])).kind, 'done')
    assert.equal((await ask('select * from rooms')).length, 2)
  })

  await part('records are delivered after a server outage', async (at) => {
    const sink = await openSink(at, INFLUXDB_SINK, { url, ...ROOM })
    server.process.kill('SIGKILL')
    const later = writeWithRetry(sink, [recordAt(30), recordAt(31)])
    assert.equal((await sink.write([recordAt(30)])).kind, 'retry')
    await server.restart()
    assert.equal((await later).kind, 'done')
    assert.equal((await ask('select temp from rooms where temp >= 30')).length, 2)
  })
})

test('VictoriaMetrics has a sample for each message', async (context) => {
  const server = await startVictoriaMetrics(context)
  if (server === undefined) return
  const address = `http://127.0.0.1:${server.port}`
  const sink = await openSink(context, INFLUXDB_SINK, { url: `${address}/write?db=plant`, ...ROOM })
  const records = [1, 2, 3].map((position) => recordAt(position, { temp: position, room: 'a b\\c' }, { timeMs: Date.now() }))
  assert.deepEqual(await sink.write(records), { kind: 'done', refused: [] })
  // New series are found a moment after they were written.
  const text = await until(async () => {
    await fetch(`${address}/internal/force_flush`)
    return (await (await fetch(`${address}/api/v1/export?match[]=rooms_temp`)).text()) || false
  })
  const { metric, values } = JSON.parse(text) as { readonly metric: object; readonly values: readonly number[] }
  assert.deepEqual(metric, { __name__: 'rooms_temp', db: 'plant', room: 'a b\\c' })
  assert.deepEqual([...values].sort(), [1, 2, 3])
})
