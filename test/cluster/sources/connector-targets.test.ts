// SPDX-License-Identifier: Apache-2.0
// Connectors forward messages to real third-party servers.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { suite, type TestContext, test } from 'node:test'
import { connectAsync, type MqttClient } from 'mqtt'
import pg from 'pg'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { FaultProxy } from '../fault-proxy.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { PASSWORD as DATABASE_PASSWORD, startPostgresql } from './user-servers.ts'

const MESSAGES = 5_000
/** The number of concurrent publishes. */
const WINDOW = 500

async function startNode(context: TestContext, environment: Readonly<Record<string, string>> = {}) {
  const settings = [`admin.password=${PASSWORD}`]
  const node = await ServerProcess.start({ directory: temporaryDirectory(context), settings, environment, context })
  return { node, api: await ConnectorApi.login(node.httpPort), client: await connectTo(context, node.port) }
}

async function connectTo(context: TestContext, port: number): Promise<MqttClient> {
  const client = await connectAsync({ host: '127.0.0.1', port, protocolVersion: 5 })
  context.after(() => client.end(true))
  return client
}

suite('connector sinks', () => {
  test('PostgreSQL: each message becomes one row, rejected rows become dead letters, and a missing table is retried', async (context) => {
    const server = await startPostgresql(context)
    if (server === undefined) return
    const url = `postgresql://robustmq:${encodeURIComponent(DATABASE_PASSWORD)}@127.0.0.1:${server.port}/postgres`
    const database = new pg.Client(url)
    await database.connect()
    // The server is killed while the client is still connected.
    database.on('error', () => undefined)
    const { api, client } = await startNode(context, { CONNECTOR_PG: url })
    await api.set('rows', {
      type: 'postgresql',
      filter: 'plant/#',
      url: '${env:CONNECTOR_PG}',
      sql: 'insert into readings values (${id}, ${time}, ${topic}, ${payload.n}, ${payload}) on conflict do nothing',
    })
    const publishSome = async (from: number): Promise<void> => {
      for (let first = from; first < from + MESSAGES; first += WINDOW) {
        const numbers = Array.from({ length: WINDOW }, (_, at) => first + at)
        const payloadOf = (n: number): string => JSON.stringify({ n: n % 1000 === 0 ? "1'); drop table readings; --" : n })
        await Promise.all(numbers.map((n) => client.publishAsync(`plant/${n % 7}`, payloadOf(n), { qos: 1 })))
      }
    }
    client.on('close', () => context.diagnostic('the publisher lost its connection'))
    await publishSome(1)
    const blocked = await api.until('rows', ({ state }) => state === 'blocked')
    assert.match(blocked.lastError?.message ?? '', /readings/)
    assert.equal(blocked.deadLetters, 0)
    await database.query('create table readings (id text primary key, at timestamptz, topic text, n int, payload jsonb)')
    // Updating the connector makes it retry immediately.
    await api.set('rows', {
      type: 'postgresql',
      filter: 'plant/#',
      url: '${env:CONNECTOR_PG}',
      sql: 'insert into readings (id, at, topic, n, payload) values (${id}, ${time}, ${topic}, ${payload.n}, ${payload}) on conflict do nothing',
    })
    const startedAtMs = performance.now()
    await publishSome(MESSAGES + 1)
    const expected = (2 * MESSAGES * 999) / 1000
    // Records in flight during the update are written and counted twice.
    await api.until('rows', ({ written, lag }) => written >= expected && lag?.records === 0)
    context.diagnostic(`${Math.round((expected * 1000) / (performance.now() - startedAtMs))} rows a second, published meanwhile`)
    const { rows } = await database.query('select count(*)::int as count, sum(n)::int as sum from readings')
    const numbers = Array.from({ length: 2 * MESSAGES }, (_, at) => at + 1).filter((n) => n % 1000 !== 0)
    assert.deepEqual(rows, [{ count: expected, sum: numbers.reduce((sum, n) => sum + n) }])
    await api.until('rows', ({ deadLetters }) => deadLetters >= (2 * MESSAGES) / 1000)
    await eventually(async () => assert.equal((await api.deadLetters('rows')).length, (2 * MESSAGES) / 1000))
  })

  test('Mosquitto: messages are forwarded with their properties, also after an outage', async (context) => {
    if (!existsSync('/usr/sbin/mosquitto')) return context.skip('it needs the Debian package mosquitto')
    const port = await freePort()
    const start = async () => {
      const process = spawn('/usr/sbin/mosquitto', ['-p', String(port)], { stdio: 'ignore' })
      context.after(() => process.kill('SIGKILL'))
      const reader = await connectWhenReady(port)
      context.after(() => reader.end(true))
      const message = new Promise<readonly unknown[]>((resolve) => {
        reader.once('message', (topic, payload, { properties }) => resolve([topic, String(payload), properties?.userProperties?.['unit']]))
      })
      await reader.subscribeAsync('site/#', { qos: 1 })
      return { process, reader, message }
    }
    const { api, client } = await startNode(context)
    const first = await start()
    // Blocks the connector until the second server has its subscriber.
    const way = await FaultProxy.open(context, port)
    await api.set('bridge', { type: 'mqtt', filter: 'plant/#', url: `mqtt://127.0.0.1:${way.port}`, topic: 'site/${topic}' })
    await api.until('bridge', ({ state }) => state === 'running')
    await client.publishAsync('plant/1', 'one', { qos: 1, properties: { userProperties: { unit: 'C' } } })
    assert.deepEqual(await first.message, ['site/plant/1', 'one', 'C'])
    // The subscriber may have the message before the connector has its PUBACK, without which it would send it again.
    await api.until('bridge', ({ written }) => written === 1)
    way.inject({ kind: 'stop' })
    first.process.kill('SIGKILL')
    await once(first.process, 'exit')
    await first.reader.endAsync(true)
    await client.publishAsync('plant/1', 'two', { qos: 0 })
    await api.until('bridge', ({ state }) => state === 'retrying')
    const second = await start()
    way.heal()
    assert.equal((await second.message)[1], 'two')
  })

  test('a connector that publishes at its own node copies each message once', async (context) => {
    const { node, api, client } = await startNode(context)
    await api.set('copy', { type: 'mqtt', filter: '#', url: `mqtt://127.0.0.1:${node.port}`, topic: 'copy/${topic}' })
    await api.until('copy', ({ state }) => state === 'running')
    const topics: string[] = []
    client.on('message', (topic) => topics.push(topic))
    await client.subscribeAsync('#', { qos: 1 })
    await client.publishAsync('a', 'x', { qos: 1 })
    await api.until('copy', ({ written, inputs }) => written === 1 && inputs?.['filtered'] === 1)
    await eventually(() => assert.deepEqual(topics, ['a', 'copy/a']))
  })
})

async function connectWhenReady(port: number): Promise<MqttClient> {
  return await until(() =>
    connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, reconnectPeriod: 0 }, false).catch(() => undefined),
  )
}
