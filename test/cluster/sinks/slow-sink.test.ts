// SPDX-License-Identifier: Apache-2.0
// A connector whose line to PostgreSQL is too slow for a whole batch, and for its largest message, within `timeout`.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import pg from 'pg'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { FaultProxy } from '../fault-proxy.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { PASSWORD as DATABASE_PASSWORD, startPostgresql } from '../sources/user-servers.ts'

const MESSAGES = 200
const TOPICS = 8

test('batches shrink and the timeout grows, until every message is stored once and in order', async (context) => {
  const database = await startPostgresql(context)
  if (database === undefined) return
  const urlOf = (port: number): string => `postgresql://robustmq:${encodeURIComponent(DATABASE_PASSWORD)}@127.0.0.1:${port}/postgres`
  const reader = new pg.Client(urlOf(database.port)).on('error', () => undefined)
  await reader.connect()
  context.after(() => reader.end())
  await reader.query('create table slow (place bigserial, id text primary key, topic text, n int, pad text)')
  const line = await FaultProxy.open(context, database.port)
  line.inject({ kind: 'stop' })
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), settings: [`admin.password=${PASSWORD}`], context })
  const api = await ConnectorApi.login(server.httpPort)
  const sql = 'insert into slow (id, topic, n, pad) values (${id}, ${topic}, ${payload.n}, ${payload.pad}) on conflict do nothing'
  await api.set('slow', { type: 'postgresql', filter: 'plant/#', url: urlOf(line.port), sql, timeout: '1s' })
  const client = await connectAsync(`mqtt://127.0.0.1:${server.port}`, { reconnectPeriod: 0 })
  const numbers = Array.from({ length: MESSAGES }, (_, n) => n)
  const payloadOf = (n: number): string => JSON.stringify({ n, pad: 'x'.repeat(n === MESSAGES - 1 ? 700_000 : 5_000) })
  await Promise.all(numbers.map((n) => client.publishAsync(`plant/${n % TOPICS}`, payloadOf(n), { qos: 1 })))
  await client.endAsync()

  line.inject({ kind: 'throttle', bytesPerSecond: 400_000 })
  const stored = async (): Promise<number[]> => (await reader.query('select n from slow order by topic, place')).rows.map(({ n }) => n)
  await until(async () => (await stored()).length >= MESSAGES)
  assert.deepEqual(
    await stored(),
    numbers.toSorted((a, b) => (a % TOPICS) - (b % TOPICS)),
  )
  await server.untilWritten('its batches shrink')
  await server.untilWritten('its timeout doubles')
})
