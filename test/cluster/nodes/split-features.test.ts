// SPDX-License-Identifier: Apache-2.0
// Every feature on one cluster whose roles are on separate nodes. The tests build on each other's data, and the last ones kill the brokers.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { renameSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import kafkajs from 'kafkajs'
import { Client } from '../../conformance/harness/client.ts'
import type { ConnectFields } from '../../conformance/harness/wire.ts'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { startKafkaNode } from '../kafka/kafka-nodes.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { ENGINES, type SplitBroker, startSplitCluster } from './split-cluster.ts'

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
const PERSISTENT: ConnectFields = { cleanStart: false, properties: [['sessionExpiry', 3600]] }
/** Enough keys to reach every data group. */
const KEYS = [...'abcdefghijklmnop']
const READINGS = ['{"temp":20}', '{"temp":31}', '{"temp":35}']

let meta: ServerProcess
let metaDirectory: string
let archivePath: string
let engine: ServerProcess
let first: SplitBroker
let second: SplitBroker
/** Asks the meta node. */
let api: ConnectorApi
let adminKey: string

before(async () => {
  archivePath = temporaryDirectory(scope)
  const archive = `[[archive]]\nname = "cold"\ntype = "directory"\npath = "${archivePath}"\n`
  const { cluster, brokers } = await startSplitCluster(scope, archive)
  ;[first, second] = brokers
  meta = cluster.process(1)
  metaDirectory = cluster.directoryOf(1)
  engine = cluster.process(ENGINES[2])
  api = await ConnectorApi.login(meta.httpPort)
  adminKey = `tests:${await api.createKey('tests', 'admin')}`
})

after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

async function connect({ process }: Pick<SplitBroker, 'process'>, clientId: string, fields: ConnectFields = {}): Promise<Client> {
  const client = await Client.open(process.port)
  scope.after(() => client.destroy())
  assert.equal((await client.connect({ clientId, ...fields })).reasonCode, 0)
  return client
}

async function subscriber(broker: SplitBroker, filter: string): Promise<Client> {
  const client = await connect(broker, `${filter} at ${broker.id}`)
  assert.deepEqual(await client.subscribe(filter, 1), [1])
  return client
}

async function payloads(client: Client, count: number): Promise<string[]> {
  const received: string[] = []
  while (received.length < count) received.push((await client.receive()).payload)
  return received
}

const request = (node: ServerProcess, path: string, init: RequestInit = {}, key = adminKey): Promise<Response> =>
  fetch(`http://127.0.0.1:${node.httpPort}${path}`, { ...init, headers: { authorization: `Bearer ${key}`, connection: 'close' } })

/** One field of each entry of a list of the admin API. */
async function column(node: ServerProcess, path: string, field: string): Promise<unknown[]> {
  const response = await request(node, `/api/v1${path}`)
  const body = await response.text()
  assert.equal(response.status, 200, `${path}: ${body}`)
  return (JSON.parse(body) as { data: Record<string, unknown>[] }).data.map((entry) => entry[field])
}

async function assertOnEveryRole(path: string, field: string, expected: readonly unknown[]): Promise<void> {
  for (const node of [meta, engine, second.process])
    await eventually(async () => assert.deepEqual(await column(node, path, field), expected))
}

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

const kafkaAt = ({ bootstrap }: Pick<SplitBroker, 'bootstrap'>) =>
  new kafkajs.Kafka({ brokers: [bootstrap], logLevel: kafkajs.logLevel.NOTHING })

test('stored and retained messages reach the other broker, and every role finds them', async () => {
  const offline = await connect(second, 'offline', PERSISTENT)
  await offline.subscribe('plant/#', 1)
  await offline.disconnect()
  const sensor = await connect(first, 'sensor')
  for (const reading of READINGS) await sensor.publish('plant/1', reading, { qos: 1, retain: true })
  await assertOnEveryRole('/clients', 'clientId', ['sensor'])
  assert.deepEqual(await payloads(await subscriber(second, 'plant/#'), 1), READINGS.slice(2))
  await assertOnEveryRole('/retained', 'topic', ['plant/1'])
  await assertOnEveryRole('/topics', 'topic', ['plant/1'])
  await assertOnEveryRole('/topic-sizes?filter=plant/%23', 'messages', [READINGS.length])
  await assertOnEveryRole('/messages?topic=plant/1&order=oldest&where=payload.temp>30', 'payload', READINGS.slice(1))
  await sensor.publish('tree/stored', '1', { qos: 1 })
  await assertOnEveryRole('/topic-tree?prefix=tree/', 'topic', ['tree/stored'])
  await sensor.publish('tree/transient', '2', { qos: 0 })
  await assertOnEveryRole('/topic-tree?prefix=tree/', 'topic', ['tree/stored', 'tree/transient'])
})

test('delayed messages and delayed wills are published once, and sessions expire', async () => {
  const watcher = await subscriber(second, 'due/#')
  for (const key of KEYS) {
    const will = { topic: 'due/will', payload: `will ${key}`, qos: 1, properties: [['willDelay', 1]] } as const
    const device = await connect(first, `brief-${key}`, { will, properties: [['sessionExpiry', 2]] })
    await device.publish(`$delayed/1/due/${key}`, `delayed ${key}`, { qos: 1 })
    device.destroy()
  }
  const expected = KEYS.flatMap((key) => [`will ${key}`, `delayed ${key}`])
  assert.deepEqual((await payloads(watcher, expected.length)).sort(), expected.sort())
  await eventually(async () => assert.doesNotMatch((await column(meta, '/sessions', 'clientId')).join(), /brief-/))
  assert.deepEqual(await watcher.drain(), [])
})

test('a shared subscription spreads messages over both brokers', async () => {
  const members = [await subscriber(first, '$share/pool/jobs'), await subscriber(second, '$share/pool/jobs')]
  const dispatcher = await connect(first, 'dispatcher')
  for (const payload of KEYS) await dispatcher.publish('jobs', payload, { qos: 1 })
  const received = await Promise.all(members.map((member) => payloads(member, KEYS.length / 2)))
  assert.deepEqual(received.flat().sort(), KEYS)
})

test('$SYS counts the clients of the broker', async () => {
  const watcher = await subscriber(second, '$SYS/broker/clients/connected')
  const connected = (await column(meta, '/clients', 'node')).filter((node) => node === second.id).length
  await watcher.receiveUntil(String(connected))
})

test('Kafka clients are sent to brokers, and the engines are the replicas', async (context) => {
  const kafka = kafkaAt(first)
  const [admin, consumer] = [kafka.admin(), kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 100 })]
  const producer = kafka.producer({ idempotent: true, createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  for (const client of [admin, producer, consumer]) {
    context.after(() => client.disconnect())
    await client.connect()
  }
  await admin.createTopics({ topics: [{ topic: 'orders', numPartitions: 2, replicationFactor: 3 }] })
  await producer.send({ topic: 'orders', messages: KEYS.map((value) => ({ value, partition: 0 })) })
  await eventually(async () => {
    const partitions = (await admin.fetchTopicMetadata({ topics: ['orders'] })).topics.flatMap((topic) => topic.partitions)
    assert.deepEqual(partitions.map(({ leader }) => leader).sort(), [first.id, second.id])
    for (const { replicas, isr } of partitions) assert.deepEqual({ replicas, isr }, { replicas: ENGINES, isr: ENGINES })
  })
  const consumed: string[] = []
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void consumed.push(String(message.value)) })
  await eventually(() => assert.deepEqual(consumed, KEYS))
  await assertOnEveryRole('/kafka/topics', 'name', ['orders'])
  await assertOnEveryRole('/kafka/groups', 'name', ['billing'])
})

test('the schema registry answers on every role', async () => {
  const body = JSON.stringify({ schema: '"string"' })
  assert.deepEqual(await (await request(meta, '/registry/subjects/orders-value/versions', { method: 'POST', body })).json(), {
    id: 1,
    schema: '"string"',
    subject: 'orders-value',
    version: 1,
  })
  for (const node of [meta, engine, second.process])
    await eventually(async () => assert.deepEqual(await (await request(node, '/registry/subjects')).json(), ['orders-value']))
})

test('connectors run on brokers, and every role ingests', async () => {
  const delivered: string[] = []
  const sink = createServer((incoming, response) => void text(incoming).then((body) => response.end(() => delivered.push(body))))
  scope.after(() => void sink.close())
  await once(sink.listen(0, '127.0.0.1'), 'listening')
  await api.set('meters', { type: 'http-source' })
  await api.set('hook', { type: 'http', filter: 'meters/#', url: `http://127.0.0.1:${(sink.address() as AddressInfo).port}/` })
  const { node } = await api.until('hook', ({ state }) => state === 'running')
  assert.ok(node === first.id || node === second.id)
  for (const [at, entry] of [meta, engine, second.process].entries())
    await eventually(async () =>
      assert.equal((await request(entry, '/ingest/meters/1', { method: 'POST', body: `reading-${at}` })).status, 204),
    )
  await eventually(() => assert.deepEqual(delivered.join().match(/reading-\d/g), ['reading-0', 'reading-1', 'reading-2']))
  await api.remove('hook')
})

test('engines archive messages and write snapshots', async () => {
  const archiveIn = (archive: string) => api.ask('PUT', '/topic-settings/plant', { settings: { filter: 'plant/#', archive } })
  await assert.rejects(archiveIn('misspelled'), /400.*misspelled/)
  await archiveIn('cold')
  await api.ask('POST', '/archives/snapshot')
  await assertOnEveryRole('/archives', 'messages', [READINGS.length])
  await assertOnEveryRole('/archives', 'state', ['ok'])
  assert.ok(Number((await column(meta, '/archives', 'snapshotBytes'))[0]) > 0)
})

test('a failing connector and a failing archive raise alarms that every role shows', async () => {
  let status = 500
  const sink = createServer((_, response) => response.writeHead(status).end())
  scope.after(() => void sink.close())
  await once(sink.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(sink.address() as AddressInfo).port}/`
  await api.set('failing', { type: 'http', filter: 'plant/#', start: 'earliest', url })
  renameSync(archivePath, `${archivePath}.away`)
  await assert.rejects(api.ask('POST', '/archives/snapshot'))
  const raised = async (node: ServerProcess) =>
    new Set((await column(node, '/alarms', 'name')).filter((name) => name === 'archive' || name === 'connector'))
  for (const node of [meta, engine, second.process])
    await eventually(async () => assert.deepEqual(await raised(node), new Set(['archive', 'connector'])))
  assert.match((await column(meta, '/nodes', 'warnings')).join(), /connector 'failing' keeps failing/)

  status = 204
  renameSync(`${archivePath}.away`, archivePath)
  await eventually(() => api.ask('POST', '/archives/snapshot'))
  await api.ask('POST', '/connectors/failing/resume')
  assert.equal((await api.until('failing', ({ written }) => written === READINGS.length)).deadLetters, 0)
  await eventually(async () => assert.deepEqual(await raised(meta), new Set()))
  await api.remove('failing')
})

test('every resource of the API answers alike on every role', async () => {
  const { paths } = (await (await request(meta, '/api/openapi.json')).json()) as { paths: Record<string, { get?: unknown }> }
  const readable = Object.keys(paths).filter((path) => paths[path]?.get !== undefined && !/\{|backup|events|trace/.test(path))
  assert.ok(readable.some((path) => path.endsWith('/clients')))
  const differing: string[] = []
  for (const path of readable) {
    const url = path.startsWith('/api/') ? path : `/api/v1${path}`
    const statuses = await Promise.all([second.process, meta, engine].map(async (node) => (await request(node, url)).status))
    if (new Set(statuses).size > 1) differing.push(`${path}: ${statuses.join(', ')} on a broker, a meta node and an engine`)
  }
  assert.deepEqual(differing, [])
  assert.deepEqual(await column(meta, '/nodes', 'nodeId'), [1, 2, 3, ...ENGINES, first.id, second.id])
})

test('a forwarded request is authorized and audited like a direct one', async () => {
  const publish = async (key: string, payload: string): Promise<number> =>
    (await request(meta, '/api/v1/publish', { method: 'POST', body: JSON.stringify({ topic: 'checked', payload }) }, key)).status
  const viewer = `viewer:${await api.createKey('viewer', 'viewer')}`
  assert.equal(await publish('tests:wrong', 'x'), 401)
  await eventually(async () => assert.equal(await publish(viewer, 'x'), 403))
  await eventually(() => assert.match(first.process.stderr, /refused.*key viewer.*127\.0\.0\.1.*publish/))
  const watcher = await subscriber(second, 'checked')
  const large = '0123456789'.repeat(70_000)
  await publish(adminKey, large)
  assert.deepEqual(await payloads(watcher, 1), [large])
  assert.equal((await request(meta, '/api/v1/logs/0/damaged?from=0&to=1', { method: 'DELETE' })).status, 404)
})

test('a meta node streams the events of the brokers', async () => {
  const { body } = await request(meta, '/api/v1/events')
  await connect(second, 'newcomer')
  let events = ''
  for await (const chunk of body ?? []) {
    events += Buffer.from(chunk).toString()
    if (events.includes('newcomer')) break
  }
  assert.match(events, /"clientId":"newcomer"/)
})

test('a backup taken at a meta node restores sessions, messages and Kafka offsets', async (context) => {
  const file = `${temporaryDirectory(context)}/split.backup`
  const local = [`data_path=${metaDirectory}`, `http_port=${meta.httpPort}`]
  await run('ctl', 'backup', file, ...local.flatMap((setting) => ['--set', setting]))
  const directory = temporaryDirectory(context)
  await run('restore', file, '--take-over', '--set', `data_path=${directory}`)
  const restored = await startKafkaNode(context, { directory })
  assert.deepEqual(await payloads(await connect(restored, 'offline', PERSISTENT), READINGS.length), READINGS)
  assert.deepEqual(await column(restored.process, '/retained', 'topic'), ['plant/1'])
  assert.deepEqual(await column(restored.process, '/messages?topic=orders&order=oldest', 'payload'), KEYS)
  const admin = kafkaAt(restored).admin()
  await admin.connect()
  const [committed] = await admin.fetchOffsets({ groupId: 'billing', topics: ['orders'] })
  await admin.disconnect()
  assert.equal(committed?.partitions.find(({ partition }) => partition === 0)?.offset, String(KEYS.length))
})

test('the duties and the admin requests of a killed broker fail over', async () => {
  const watcher = await subscriber(second, 'orphaned/#')
  const devices = await Promise.all(
    KEYS.map((key) => connect(first, `device-${key}`, { will: { topic: 'orphaned/will', payload: `will ${key}`, qos: 1 } })),
  )
  await Promise.all(devices.map((device, at) => device.publish(`$delayed/2/orphaned/${at}`, `delayed ${KEYS[at]}`, { qos: 1 })))
  await first.process.kill()
  assert.equal((await request(meta, '/api/v1/stats')).headers.get('robustmq-served-by'), String(second.id))
  const expected = KEYS.flatMap((key) => [`will ${key}`, `delayed ${key}`])
  assert.deepEqual((await payloads(watcher, expected.length)).sort(), expected.sort())
  await assertOnEveryRole('/delayed', 'id', [])
  assert.deepEqual(await watcher.drain(), [])
})

test('without brokers the engines answer, and ingestion names the missing role', async () => {
  await second.process.kill()
  for (const node of [meta, engine]) {
    assert.deepEqual(await column(node, '/retained', 'topic'), ['plant/1'])
    const refused = await request(node, '/ingest/meters/1', { method: 'POST', body: 'x' })
    assert.equal(refused.status, 503)
    assert.match(await refused.text(), /needs a node with the role broker/)
  }
})
