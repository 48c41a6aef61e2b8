// SPDX-License-Identifier: Apache-2.0
// Typed tables on S3 have each reading once and in its day, through kills in the middle of batches, schema changes and edits.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connectAsync } from 'mqtt'
import { depth } from '../../depth.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { type Lake, openLake } from './table-lake.ts'

const KILLS = depth(3, 10)
const PER_KILL = depth(5_000, 100_000)
const DAY_MS = 86_400_000
const FIRST_MS = Date.UTC(2026, 0, 31)
const SETTINGS = ['roles=meta,broker,engine', `admin.password=${PASSWORD}`]

const V1 = { seq: { type: 'integer' }, ts: { type: 'integer' }, temp: { type: 'integer' } }
const V2 = { ...V1, humidity: { type: ['number', 'null'] }, Temp: { type: 'string' } }
const V3 = { ...V2, temp: { type: 'number' } }
const versionOf = (seq: number): number => (seq < PER_KILL ? 1 : seq < 2 * PER_KILL ? 2 : 3)

/** One in ten is up to six days late. One in a hundred is bad: it is no JSON, or has no time. */
function readingOf(seq: number): string {
  if (seq % 200 === 7) return `fault ${seq}`
  const ts = seq % 200 === 107 ? undefined : FIRST_MS + seq - (seq % 10 === 0 ? (seq % 7) * DAY_MS : 0)
  const added = versionOf(seq) > 1 && { humidity: seq / 4, Temp: `t${seq}` }
  return JSON.stringify({ seq, ts, temp: (seq % 40) + (versionOf(seq) === 3 ? 0.5 : 0), ...added })
}

async function publish(port: number, payloads: readonly string[]): Promise<void> {
  const client = await connectAsync({ host: '127.0.0.1', port, protocolVersion: 5 })
  let next = 0
  const lane = async (): Promise<void> => {
    for (let at = next++; at < payloads.length; at = next++) await client.publishAsync(`plant/${at % 50}`, payloads[at]!, { qos: 1 })
  }
  await Promise.all(Array.from({ length: 100 }, lane))
  await client.endAsync()
}

const register = (api: ConnectorApi, properties: object) =>
  api.ask('POST', '/schemas/reading', { type: 'json', schema: JSON.stringify({ type: 'object', properties }) })

test(`${KILLS * PER_KILL} readings appear once each, through ${KILLS} kills on three nodes`, async (context) => {
  const lake = await openLake(context)
  if (lake === undefined) return
  const cluster = await MetaCluster.start(context, { settings: SETTINGS })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await register(api, V1)
  await api.ask('PUT', '/schemas/reading/compatibility', { compatibility: 'none' })
  await api.set('lake', { ...lake.settingsOf('lake'), filter: 'plant/#', decode: 'reading', time: '${payload.ts}', batch_time: '1s' })
  const total = KILLS * PER_KILL
  for (let round = 0; round < KILLS; round++) {
    const { node } = await api.until('lake', ({ state, written }) => state === 'running' && (round > 2 || written >= round * PER_KILL))
    if (round === 1 || round === 2) await register(api, round === 1 ? V2 : V3)
    const other = cluster.process((Number(node) % 3) + 1)
    api.port = other.httpPort
    lake.interruptAfter(1 + (round % 5))
    await publish(
      other.port,
      Array.from({ length: PER_KILL }, (_, at) => readingOf(round * PER_KILL + at)),
    )
    await until(lake.isInterrupted)
    await cluster.process(Number(node)).kill()
    lake.resume()
    if (round % 2 === 0) await api.until('lake', (now) => now.node !== undefined && now.node !== node)
    await (await cluster.spawn(Number(node))).untilReady()
  }
  const end = await api.until('lake', ({ written }) => written >= total)
  assert.deepEqual([end.written, end.deadLetters, end.lost], [total, 0, 0])

  const table = await lake.read('lake')
  const day = `date '2026-01-31' - (case when seq % 10 = 0 then seq % 7 else 0 end)::int`
  const half = `case when seq >= ${2 * PER_KILL} then 0.5 else 0 end`
  assert.deepEqual(
    await table.query(`select count(*) as "rows", count(distinct coalesce(seq, decode(mqtt_payload)[7:]::bigint)) as readings,
      count(mqtt_payload) as undecoded, count(mqtt_error) as errors, count(mqtt_rest) as rests,
      count(*) filter (mqtt_error is null and event_date = ${day} and epoch_ms(event_time) = ts) as dated,
      count(*) filter (mqtt_error is not null and event_time = mqtt_time and event_date = mqtt_time::date) as undated,
      count(*) filter (coalesce(temp_double, temp) = seq % 40 + ${half}) as temps,
      count(*) filter (humidity = seq / 4 and Temp_string = 't' || seq) as added from t`),
    [
      {
        ...{ rows: total, readings: total, undecoded: total / 200, errors: total / 100, rests: 0 },
        ...{ dated: total * 0.99, undated: total / 100, temps: total * 0.995, added: (total - PER_KILL) * 0.995 },
      },
    ],
  )
  const types = await table.query('select column_name, column_type from (describe t)')
  const time = 'TIMESTAMP WITH TIME ZONE'
  assert.deepEqual(Object.fromEntries(types.map(Object.values)), {
    ...{ event_time: time, event_date: 'DATE', seq: 'BIGINT', ts: 'BIGINT', temp: 'BIGINT', humidity: 'DOUBLE', temp_double: 'DOUBLE' },
    ...{ Temp_string: 'VARCHAR', mqtt_id: 'VARCHAR', mqtt_topic: 'VARCHAR', mqtt_time: time },
    ...{ mqtt_rest: 'VARCHAR', mqtt_payload: 'BLOB', mqtt_error: 'VARCHAR' },
  })
  const [sums] = await table.query(`select count(*) as "rows", sum(seq)::double as seq, sum(temp)::double as temp,
    sum(temp_double) as temp_double, sum(humidity) as humidity, min(epoch_us(event_time)) as earliest from t`)
  assert.deepEqual(
    await table.python(`import pyarrow.compute as c
t = pyarrow.concat_tables([pyarrow.parquet.ParquetFile(f).read() for f in files], promote_options='default')
sums = {n: c.sum(t[n]).as_py() for n in ['seq', 'temp', 'temp_double', 'humidity']}
types = [str(t[n].type) for n in ['event_time', 'seq', 'temp_double', 'Temp_string', 'mqtt_payload']]
print(json.dumps({'rows': len(t), **sums, 'earliest': c.min(t['event_time'].cast('int64')).as_py(), 'types': types}))`),
    { ...sums, types: ['timestamp[us, tz=UTC]', 'int64', 'double', 'string', 'binary'] },
  )
})

/** Leaves a batch of two days open, of which one file is stored. Each message has two rows. */
async function interruptBatch(context: TestContext, lake: Lake) {
  const cluster = await MetaCluster.start(context, { nodes: 1, settings: SETTINGS })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  const settings = { filter: 'plant/#', each: 'payload', columns: { seq: 'long' }, time: '${item.ts}', batch_records: 99, batch_time: '1h' }
  await api.set('lake', { ...lake.settingsOf('lake'), ...settings })
  lake.interruptAfter(1)
  const messageOf = (at: number): string => JSON.stringify([0, 1].map((day) => ({ seq: 2 * at + day, ts: FIRST_MS + day * DAY_MS })))
  await publish(
    cluster.process(1).port,
    Array.from({ length: 60 }, (_, at) => messageOf(at)),
  )
  await until(lake.isInterrupted)
  return { cluster, api, settings: { ...lake.settingsOf('lake'), ...settings, batch_time: '100ms' } }
}

test('an edit applies after the open batch, which has whole inputs', async (context) => {
  const lake = await openLake(context)
  if (lake === undefined) return
  const { api, settings } = await interruptBatch(context, lake)
  await api.ask('POST', '/connectors/lake/pause')
  await api.until('lake', ({ state, node }) => state === 'paused' && node === undefined)
  await api.set('lake', { ...settings, time: undefined, columns: { seq: 'double' } })
  lake.resume()
  await api.ask('POST', '/connectors/lake/resume')
  await api.until('lake', ({ written }) => written >= 120)
  assert.deepEqual(
    await (await lake.read('lake')).query(`select count(*) as "rows", count(distinct coalesce(seq, seq_double)) as readings,
      count(seq) filter (event_date in ('2026-01-31', '2026-02-01')) as "before", count(seq_double) filter (event_time = mqtt_time) as "after" from t`),
    [{ rows: 120, readings: 120, before: 100, after: 20 }],
  )
})

test('a repeat that has lost inputs keeps the file that has them', async (context) => {
  const lake = await openLake(context)
  if (lake === undefined) return
  const { api, settings } = await interruptBatch(context, lake)
  await api.ask('POST', '/connectors/lake/pause')
  await api.until('lake', ({ state, node }) => state === 'paused' && node === undefined)
  await api.ask('DELETE', `/topics/${encodeURIComponent('plant/20')}`)
  await api.set('lake', settings)
  lake.resume()
  await api.ask('POST', '/connectors/lake/resume')
  await api.until('lake', ({ written }) => written >= 118)
  const days = await (await lake.read('lake')).query(
    'select count(*) as "rows", count(distinct seq) as readings from t group by event_date order by 1',
  )
  assert.deepEqual(days, [
    { rows: 59, readings: 59 },
    { rows: 60, readings: 60 },
  ])
})
