// SPDX-License-Identifier: Apache-2.0
// Bulk operations, publisher placeholders and leadership transfer, on separate meta, engine and broker nodes.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { connect as connectAmqp } from 'amqplib'
import { Client } from '../../conformance/harness/client.ts'
import type { ConnectFields } from '../../conformance/harness/wire.ts'
import { finished } from '../../unit/roles/robustmq-process.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, type ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

const METER = { userName: 'meter', password: 'secret-of-meter' }
let cluster: MetaCluster
let first: ServerProcess
let second: ServerProcess
let amqpPort: number
let api: ConnectorApi
let directory: string
let token: string

before(async () => {
  directory = temporaryDirectory(scope)
  amqpPort = await freePort()
  const settings = [`admin.password=${PASSWORD}`, 'engine.stripes=2', 'meta.data_groups=2']
  cluster = await MetaCluster.startLayout(scope, { founders: ['meta'], joiners: ['engine', 'engine'] }, { settings })
  first = await cluster.spawnBroker('first', { settings: [...settings, `amqp.port=${amqpPort}`] })
  second = await cluster.spawnBroker('second', { settings })
  await Promise.all([first.untilReady(), second.untilReady()])
  api = await ConnectorApi.login(cluster.process(1).httpPort)
  token = `tests:${await api.createKey('tests', 'operator')}`
  await api.ask('POST', '/users', { username: METER.userName, password: METER.password, allowAnonymous: true })
})

const ctl = (line: string) =>
  finished(['ctl', ...line.split(' ')], { ROBUSTMQ_URL: `http://127.0.0.1:${api.port}`, ROBUSTMQ_TOKEN: token }, directory)

async function output(line: string): Promise<string> {
  const { code, stdout, stderr } = await ctl(line)
  assert.equal(code, 0, stderr)
  return stdout
}

async function connect(broker: ServerProcess, clientId: string, fields: ConnectFields = {}): Promise<Client> {
  const client = await Client.open(broker.port)
  scope.after(() => client.destroy())
  assert.equal((await client.connect({ clientId, ...fields })).reasonCode, 0)
  return client
}

const count = async (method: string, path: string, body?: unknown): Promise<number> =>
  ((await api.ask(method, path, body)) as { count: number }).count

test('a bulk publish is exact and ordered; a dry run or an invalid entry publishes nothing', async () => {
  await api.ask('POST', '/schemas/number', { type: 'json', schema: '{"type": "number"}' })
  await api.ask('PUT', '/topic-settings/typed', { settings: { filter: 'typed', schema: 'number' } })
  const reader = await connect(second, 'reader')
  await reader.subscribe('bulk', 1)
  const file = join(directory, 'messages.json')
  writeFileSync(file, JSON.stringify([{ topic: 'bulk' }, { topic: 'a/#' }, { topic: 'a', qos: '1' }, { topic: 'typed', payload: 'warm' }]))
  const { code, stderr } = await ctl('publish-many messages.json')
  assert.equal(code, 2)
  assert.match(stderr, /entry 2: 'a\/#'.*\n.*entry 3, qos: expected the number 0, 1 or 2\n.*entry 4: .*schema 'number'/)

  writeFileSync(
    file,
    '\ufeff[{"topic": "bulk", "qos": 1, "payload": {"n": 9007199254740993}},\r\n{"topic": "bulk", "qos": 1, "payload": "6f6e", "payloadEncoding": "hex"}]',
  )
  assert.equal(await output('publish-many messages.json --dry-run'), 'bulk\nbulk\ndry run: 2 would be published\n')
  assert.equal(await output('publish-many messages.json'), '2 published\n')
  await api.ask('POST', '/publish', { topic: 'bulk', payload: 'end', qos: 1 })
  for (const payload of ['{"n": 9007199254740993}', 'on', 'end']) assert.equal((await reader.receive()).payload, payload)
  await reader.disconnect()
})

test('retained messages are removed by filter, across pages', async () => {
  const messages = Array.from({ length: 10_000 }, (_, at) => ({
    topic: `plant/${at % 4 === 0 ? 'old' : 'new'}/${at}`,
    payload: 'x',
    qos: 1,
    retain: true,
  }))
  await assert.rejects(api.ask('POST', '/publish/bulk', [...messages, { topic: 'a' }]), /413.*10000 messages/)
  assert.equal(await count('POST', '/publish/bulk', messages), 10_000)
  const untilRetained = (expected: number) =>
    eventually(async () => assert.equal(await count('DELETE', '/retained?topic=%23&dryRun=true'), expected))
  await untilRetained(10_000)
  for (const query of ['', '?topic=', '?topic=%23&dryrun=true', '?topic=%23&dryRun', '?topic=$SYS/%23'])
    await assert.rejects(api.ask('DELETE', `/retained${query}`), /: 400 /)
  assert.match(
    await output('retained delete-many plant/old/# --dry-run'),
    /^plant\/old\/0\n.*and 2400 more\ndry run: 2500 would be removed\n$/s,
  )
  assert.equal(await output('retained delete-many plant/old/#'), '2500 removed\n')
  await untilRetained(7500)
})

test('clients are disconnected by filter on every broker', async () => {
  const selected = [await connect(first, 'sensor-1', METER), await connect(second, 'sensor-2', METER)]
  const spared = [await connect(first, 'sensor-3'), await connect(second, 'display', METER)]
  for (const query of ['', '?clientId=', '?all=false']) await assert.rejects(api.ask('DELETE', `/clients${query}`), /: 400 /)
  const command = 'clients disconnect-many --client-id sensor- --username meter'
  assert.equal(await output(`${command} --dry-run`), 'sensor-1\nsensor-2\ndry run: 2 would be disconnected\n')
  assert.equal(await output(command), '2 disconnected\n')
  for (const client of selected) assert.equal(await client.closeReason(), 0x98)
  const { node } = (await api.ask('GET', '/clients/display')) as { node: number }
  assert.equal(await count('DELETE', `/clients?node=${node}&dryRun=true`), 1)
  assert.equal(await output('clients disconnect-many --all'), '2 disconnected\n')
  for (const client of spared) assert.equal(await client.closeReason(), 0x98)
})

test('sinks get the identity of the publisher, which clients can neither forge nor see', async () => {
  const delivered: Record<string, unknown> = {}
  let refused = 'replayed'
  const sink = createServer((request, response) => {
    void json(request).then((body) => {
      const [payload, ...names] = body as [string, ...unknown[]]
      if (payload !== refused) delivered[payload] = names
      response.writeHead(payload === refused ? 422 : 204).end()
    })
  })
  scope.after(() => void sink.close())
  await once(sink.listen(0, '127.0.0.1'), 'listening')
  const id = 'zähler "7"'
  const meter = await connect(first, id, { ...METER, will: { topic: 'who/a', payload: 'will', qos: 1 } })
  await meter.publish('who/a', 'earlier', { qos: 1 })
  const url = `http://127.0.0.1:${(sink.address() as AddressInfo).port}/`
  await api.set('who', { type: 'http', filter: 'who/#', start: 'earliest', url, body: '["${payload}", ${clientid}, ${username}]' })
  await api.until('who', ({ written }) => written === 1, 30_000)

  const guest = await connect(second, 'guest')
  await guest.subscribe('who/seen', 1)
  await meter.publish('who/seen', 'seen', { qos: 1 })
  const { payload, properties } = await guest.receive()
  assert.deepEqual([payload, properties], ['seen', []])
  await guest.publish('who/a', 'forged', { qos: 1, properties: [['userProperty', ['username', 'meter']]] })
  await meter.publish('who/a', 'replayed', { qos: 1 })
  for (const qos of [0, 2]) await meter.publish('who/a', `qos${qos}`, { qos })
  await meter.publish('$delayed/1/who/a', 'delayed', { qos: 1 })
  meter.destroy()
  await api.ask('POST', '/publish', { topic: 'who/a', payload: 'api' })
  const amqp = await connectAmqp(`amqp://${METER.userName}:${METER.password}@127.0.0.1:${amqpPort}`)
  const channel = await amqp.createConfirmChannel()
  channel.publish('amq.topic', 'who.a', Buffer.from('amqp'))
  await channel.waitForConfirms()
  await amqp.close()
  await api.until('who', ({ deadLetters }) => deadLetters === 1, 30_000)
  refused = ''
  await api.replay('who')

  const ofMeter = Object.fromEntries(['seen', 'replayed', 'qos0', 'qos2', 'delayed', 'will'].map((name) => [name, [id, 'meter']]))
  await eventually(() =>
    assert.deepEqual(delivered, { ...ofMeter, earlier: [null, null], api: [null, null], forged: ['guest', null], amqp: [null, 'meter'] }),
  )
  await api.remove('who')
})

test('errors name the expected type', async () => {
  await assert.rejects(api.ask('POST', '/publish', { topic: 7 }), /body.topic.*expected a string/)
  await assert.rejects(api.set('bad', { type: 'file', path: 'a', filter: 7 }), /filter: expected a string or a list/)
  await assert.rejects(api.set('bad', { type: 'file', path: 'a', filter: ['a', 7] }), /filter: expected a string, not a number \(at 1\)/)
  await assert.rejects(api.set('bad', { type: 'http-source', topic: 'in/${clientid}' }), /only available in sinks/)
})

test('an engine-only node takes over the leadership of its logs', async () => {
  assert.match(await cluster.mustCtl('transfer', '3'), /node 3 leads all groups in which it votes/)
  const logs = (await cluster.status(3)).filter(({ voters }) => voters.includes(3))
  assert.deepEqual(new Set(logs.map(({ leader }) => leader)), new Set([3]))
})
