// SPDX-License-Identifier: Apache-2.0
// Every kind of reader gets the exact payloads of external topics: live, from intake objects and from packs, on every kind of node.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { rmSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { FIND_COORDINATOR } from '../../../src/protocol/kafka/group/message/member-messages.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { Client } from '../../conformance/harness/client.ts'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { configure } from '../kafka/share-setup.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { WireProducer } from '../kafka/wire-producer.ts'
import { WireShareConsumer } from '../kafka/wire-share-consumer.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fetchText, untilMetric } from '../process-figures.ts'
import { type Broker, chooseListeners, listenerSettings } from '../protocol-traffic.ts'
import { messageOf, RocketmqWireClient } from '../rocketmq/wire-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=1', 'kafka.initial_rebalance_delay=0s']
const TIMEOUT = { timeout: 900_000 }
const MQTT_TOPIC = 'ext/a'
const KAFKA_TOPIC = 'orders'

/** Values are longer than a pointer, and differ in length. */
const valuesOf = (name: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `v_${name}_${at}_${'x'.repeat(50 + at)}`)
const valuesIn = (body: string): string[] => body.match(/v_\w+/g) ?? []

const MESSAGES = valuesOf('mqtt', 12)
const PLAIN = valuesOf('plain', 6)
const [COMMITTED = '', ABORTED = ''] = valuesOf('transaction', 2)
const ORDERS = [...PLAIN, COMMITTED]
const JOBS = valuesOf('rocketmq', 3)

const configOf = (path: string, packAge = '1h'): string => `
[[archive]]
name = "lake"
type = "directory"
path = "${path}"
pack_age = "${packAge}"
${['ext/#', KAFKA_TOPIC, 'jobs'].map((filter) => `[[topic]]\nfilter = "${filter}"\nstorage = "external"\narchive = "lake"`).join('\n')}

[[kafka.topic]]
name = "view"
filter = "ext/#"
`

async function connect(context: TestContext, { process }: Pick<Broker, 'process'>, clientId: string): Promise<Client> {
  const client = await Client.open(process.port)
  context.after(() => client.destroy())
  await client.connect({ clientId, cleanStart: false, properties: [['sessionExpiry', 3600]] })
  return client
}

async function subscribe(
  context: TestContext,
  broker: Pick<Broker, 'process'>,
  clientId: string,
  filter: string,
  qos = 1,
): Promise<Client> {
  const client = await connect(context, broker, clientId)
  assert.deepEqual(await client.subscribe(filter, qos), [qos])
  return client
}

async function assertReceives(client: Client, expected: readonly string[]): Promise<void> {
  const received = await client.receiveUntil(expected.at(-1) as string)
  assert.deepEqual(
    received.map(({ payload }) => payload),
    expected,
  )
}

const SOURCES = [
  { topic: MQTT_TOPIC, values: MESSAGES },
  { topic: KAFKA_TOPIC, values: ORDERS },
] as const
const STAGES = ['intake', 'packs'] as const

/** Starts the readers that must precede the messages. The result checks those that get them live. */
async function startReaders(context: TestContext, broker: Broker, name: string): Promise<() => Promise<void>> {
  const checks: (() => Promise<void>)[] = []
  const connection = await connectAmqp(endpointAt(broker.amqp))
  const channel = await openChannel(connection)
  for (const [at, { topic, values }] of SOURCES.entries()) {
    const id = `${name}-${at}`
    const live = [
      await subscribe(context, broker, `qos0-${id}`, topic, 0),
      await subscribe(context, broker, `qos1-${id}`, topic),
      await subscribe(context, broker, `shared-${id}`, `$share/${id}/${topic}`),
    ]
    checks.push(...live.map((client) => () => assertReceives(client, values)))
    for (const stage of STAGES) {
      await (await subscribe(context, broker, `offline-${stage}-${id}`, topic)).disconnect()
      const silent = await subscribe(context, broker, `in-flight-${stage}-${id}`, topic)
      checks.push(async () => {
        for (const value of values) assert.equal((await silent.take('publish')).payload, value)
        silent.destroy()
      })
    }
    const queued: string[] = []
    await channel.assertQueue(id)
    await channel.bindQueue(id, 'amq.topic', topic.replaceAll('/', '.'))
    await channel.consume(id, (message) => void queued.push(String(message?.content)), { noAck: true })
    checks.push(() => eventually(() => assert.deepEqual(queued, values)))
  }
  return async () => {
    for (const check of checks) await check()
    await connection.close()
  }
}

async function publishAll(context: TestContext, broker: Broker): Promise<void> {
  const publisher = await connect(context, broker, 'publisher')
  // The retained value stays in the log, between pointers.
  for (const [at, value] of MESSAGES.entries()) assert.equal(await publisher.publish(MQTT_TOPIC, value, { qos: 1, retain: at === 5 }), 0)
  await runKcat(`127.0.0.1:${broker.kafka}`, `-P -t ${KAFKA_TOPIC} -z lz4 -X enable.idempotence=true`, `${PLAIN.join('\n')}\n`)
  const rocketmq = new RocketmqWireClient(context, `127.0.0.1:${broker.rocketmq}`)
  assert.equal((await rocketmq.send(JOBS.map((value) => messageOf('jobs', value)))).status.message, 'OK')
}

/** Any of the brokers may be the coordinator. */
async function transact(context: TestContext, brokers: readonly Broker[]): Promise<void> {
  const wires = await Promise.all(brokers.map(({ kafka }) => WireClient.connect(context, kafka)))
  const [wire] = wires as [WireClient]
  const { coordinators } = await wire.call(FIND_COORDINATOR, { keyType: 1, keys: [KAFKA_TOPIC] })
  const producer = new WireProducer(wires[brokers.findIndex(({ kafka }) => kafka === coordinators[0]?.port)] ?? wire, KAFKA_TOPIC)
  const errors = [await producer.init(), await producer.send(ABORTED), await producer.end('abort')]
  assert.deepEqual([...errors, await producer.send(COMMITTED), await producer.end('commit')], [0, 0, 0, 0, 0])
}

async function assertSessions(context: TestContext, broker: Broker, name: string, stage: string): Promise<void> {
  for (const [at, { topic, values }] of SOURCES.entries()) {
    for (const kind of ['offline', 'in-flight'])
      await assertReceives(await connect(context, broker, `${kind}-${stage}-${name}-${at}`), values)
    const replaying = await connect(context, broker, `replay-${stage}-${name}-${at}`)
    await replaying.subscribe(topic, 1, [['userProperty', ['replay-from', '2020-01-01T00:00:00Z']]])
    await assertReceives(replaying, values)
  }
}

async function assertGroups(context: TestContext, broker: Broker, all: readonly Broker[], group: string): Promise<void> {
  const kcat = (words: string): Promise<string[]> => runKcat(`127.0.0.1:${broker.kafka}`, `-e -q ${words}`)
  assert.deepEqual(await kcat(`-C -t ${KAFKA_TOPIC} -o s@1`), ORDERS)
  assert.deepEqual(await kcat(`-C -t ${KAFKA_TOPIC} -o 4 -c 1`), [PLAIN[4]])
  assert.deepEqual(await kcat(`-G ${group} -o beginning ${KAFKA_TOPIC}`), ORDERS)
  assert.deepEqual(await kcat('-C -t view -o beginning'), MESSAGES)

  const wires = await Promise.all(all.map(({ kafka }) => WireClient.connect(context, kafka)))
  const wire = wires[all.indexOf(broker)] as WireClient
  assert.equal(await configure(wire, `share-${group}`, { 'auto.offset.reset': 'earliest', 'isolation.level': 'read_committed' }), 0)
  const member = await new WireShareConsumer(wire, `share-${group}`, 'member').join(wires, [KAFKA_TOPIC])
  const shared: string[] = []
  while (shared.length < ORDERS.length) shared.push(...(await member.poll()))
  assert.deepEqual(shared, ORDERS)

  const rocketmq = new RocketmqWireClient(context, `127.0.0.1:${broker.rocketmq}`)
  const jobs: string[] = []
  while (jobs.length < JOBS.length)
    jobs.push(...(await rocketmq.receive({ group, topic: 'jobs', waitMs: 1_000 }, 8, 600_000)).map(({ body }) => String(body)))
  assert.deepEqual(jobs.toSorted(), JOBS)
}

async function assertOperatorReads(context: TestContext, broker: Broker, connector: string): Promise<void> {
  const api = await ConnectorApi.login(broker.process.httpPort)
  const posted: string[] = []
  const sink = createServer((request, response) => {
    void text(request).then((body) => {
      posted.push(...valuesIn(body))
      response.writeHead(204).end()
    })
  })
  context.after(() => void sink.close())
  await once(sink.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(sink.address() as AddressInfo).port}/`
  for (const { topic, values } of SOURCES) {
    const search = `/messages?topic=${encodeURIComponent(topic)}&order=oldest`
    assert.deepEqual(valuesIn(JSON.stringify(await api.ask('GET', search))), values)
    await api.set(connector, { type: 'http', filter: topic, start: 'earliest', url })
    await eventually(() => assert.deepEqual(posted, values))
    await api.remove(connector)
    posted.length = 0
  }
}

/** The first broker takes the messages. `host` has the logs. */
async function assertAllReaders(context: TestContext, brokers: readonly Broker[], host: ServerProcess, path: string): Promise<void> {
  const [first] = brokers as [Broker]
  const wire = await WireClient.connect(context, first.kafka)
  assert.equal((await wire.call(CREATE_TOPICS, { topics: [{ name: KAFKA_TOPIC, partitionCount: 1 }] })).topics[0]?.error, 0)
  const checks: (() => Promise<void>)[] = []
  for (const [at, broker] of brokers.entries()) checks.push(await startReaders(context, broker, `node${at}`))
  await publishAll(context, first)
  await transact(context, brokers)
  for (const check of checks) await check()

  for (const stage of STAGES) {
    if (stage === 'packs') {
      await host.reload(configOf(path, '1s'))
      await untilMetric(host, 'robustmq_archive_written_packs_total', (count) => count >= 2)
    }
    for (const [at, broker] of brokers.entries())
      await context.test(`broker ${at + 1} reads from ${stage}`, async (step) => {
        await assertSessions(step, broker, `node${at}`, stage)
        await assertGroups(step, broker, brokers, `${stage}${at}`)
        await assertOperatorReads(step, broker, `${stage}${at}`)
        if (stage === 'packs') return
        const api = await ConnectorApi.login(broker.process.httpPort)
        assert.deepEqual(valuesIn(JSON.stringify(await api.ask('GET', '/topic-tree?prefix=ext/'))), MESSAGES.slice(-1))
      })
  }
}

for (const workers of [1, 2])
  test(`readers on a standalone node with broker.workers = ${workers}`, TIMEOUT, async (context) => {
    const [path, listeners] = [temporaryDirectory(context), await chooseListeners()]
    const settings = [...SETTINGS, ...listenerSettings(listeners), `broker.workers=${workers}`]
    const process = await ServerProcess.start({ context, directory: temporaryDirectory(context), config: configOf(path), settings })
    await assertAllReaders(context, [{ ...listeners, process }], process, path)
  })

test('readers on split roles', TIMEOUT, async (context) => {
  const path = temporaryDirectory(context)
  const [ofMember, ofBroker] = [await chooseListeners(), await chooseListeners()]
  const cluster = await MetaCluster.startLayout(
    context,
    { founders: ['meta,engine'], joiners: ['meta,broker'] },
    { config: configOf(path), settings: SETTINGS, settingsOf: (node) => (node === 2 ? listenerSettings(ofMember) : []) },
  )
  // This broker reaches the archive through a link, so that it alone can lose it.
  const link = `${temporaryDirectory(context)}/lake`
  symlinkSync(path, link)
  const process = await cluster.spawnBroker('broker', { config: configOf(link), settings: [...SETTINGS, ...listenerSettings(ofBroker)] })
  await process.untilReady()
  const writer = { ...ofMember, process: cluster.process(2) }
  const reader = { ...ofBroker, process }
  await assertAllReaders(context, [writer, reader], cluster.process(1), path)

  await context.test('while a broker cannot reach the archive, local topics continue and nothing is lost', async (step) => {
    const values = valuesOf('outage', 5)
    const publisher = await connect(step, writer, 'publisher')
    const both = (clientId: string, qos = 1): Promise<Client> => subscribe(step, reader, clientId, '+/outage', qos)
    const [qos0, qos1, leaving] = [await both('stays-0', 0), await both('stays-1'), await both('leaves')]
    const shared = await subscribe(step, reader, 'shares', '$share/outage/+/outage')
    rmSync(link)
    for (const value of values) assert.equal(await publisher.publish('ext/outage', value, { qos: 1 }), 0)
    await until(async () => /readers of external topics wait/.test((await fetchText(process, '/health/ready')).text))
    const late = await both('late')
    await leaving.disconnect()
    await publisher.publish('local/outage', 'local', { qos: 1 })
    const resumed = await connect(step, reader, 'leaves')
    for (const client of [qos0, qos1, late, resumed, shared]) await assertReceives(client, ['local'])

    symlinkSync(path, link)
    await publisher.publish('ext/outage', 'after', { qos: 1 })
    for (const client of [qos0, qos1, resumed, shared]) await assertReceives(client, [...values, 'after'])
    await assertReceives(late, ['after'])
  })
})
