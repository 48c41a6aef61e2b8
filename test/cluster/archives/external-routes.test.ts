// SPDX-License-Identifier: Apache-2.0
// The other ways into an external topic, and the settings that are refused. The store is a directory.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from 'amqplib'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { MESSAGE_TYPE } from '../../../src/protocol/rocketmq/wire.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { startKafkaNode } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { WireProducer } from '../kafka/wire-producer.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fetchText, fetchWithNames, untilMetric } from '../process-figures.ts'
import { subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { startRocketmqNode } from '../rocketmq/clients.ts'
import { messageOf, RocketmqWireClient } from '../rocketmq/wire-client.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { tomlTable } from './real-stores.ts'
import { filesWith } from './recorded-traffic.ts'

const ADMIN = `admin.password=${PASSWORD}`
const EXTERNAL = { storage: 'external', archive: 'lake' }
const MARKER = 'q7Zk2vXw9LpR4tYb'

const lakeAt = (path: string, keys = {}): string => tomlTable('archive', { name: 'lake', type: 'directory', path, ...keys })

async function publish(client: RawClient, topic: string, payload: string): Promise<number | undefined> {
  client.send({ cmd: 'publish', topic, payload, qos: 1, dup: false, retain: false, messageId: 1 })
  return (await client.next('puback')).reasonCode
}

/** The payloads of the reader's session up to `last`, without their marker. */
async function readUpTo(port: number, last: string): Promise<readonly string[]> {
  const { client } = await RawClient.connectPatiently(port, 'reader', { clean: false })
  const payloads: string[] = []
  while (payloads.at(-1) !== last) payloads.push(String((await client.next('publish')).payload).replace(`${MARKER} `, ''))
  client.destroy()
  return payloads
}

test("RocketMQ's transactional messages are refused, because they would wait on disk", async (context) => {
  const config = lakeAt(temporaryDirectory(context)) + tomlTable('topic', { filter: 'orders', ...EXTERNAL })
  const client = new RocketmqWireClient(context, (await startRocketmqNode(context, { config })).endpoints)
  const send = async (topic: string, messageType: number) => (await client.send([messageOf(topic, 'x', { messageType })])).status
  assert.match((await send('orders', MESSAGE_TYPE.transaction)).message, /external topic takes no transactional messages/)
  assert.equal((await send('orders', MESSAGE_TYPE.normal)).code, CODE.OK)
  assert.equal((await send('local', MESSAGE_TYPE.transaction)).code, CODE.OK)
})

test('every route into an external topic uploads first', async (context) => {
  const amqpPort = await freePort()
  const config =
    lakeAt(temporaryDirectory(context), { flush_interval: '300ms' }) +
    tomlTable('topic', { filter: 'plant/#', ...EXTERNAL }) +
    tomlTable('topic', { filter: 'orders', ...EXTERNAL })
  const node = await startKafkaNode(context, { config, settings: [ADMIN, `amqp.port=${amqpPort}`, 'mqtt_offline_message.store_qos0=true'] })
  const { port, httpPort } = node.process
  const api = await ConnectorApi.login(httpPort)

  await context.test('MQTT at each QoS, its will, AMQP and HTTP keep their order', async () => {
    await subscribeAndLeave(port, 'reader', 1, 'plant/#')
    const topic = 'plant/line'
    await api.ask('POST', '/publish', { topic, qos: 1, payload: `${MARKER} http` })
    const amqp = await connect(`amqp://127.0.0.1:${amqpPort}`)
    const channel = await amqp.createConfirmChannel()
    channel.publish('amq.topic', 'plant.line', Buffer.from(`${MARKER} amqp`), { persistent: true })
    await channel.waitForConfirms()
    await amqp.close()
    const { client } = await RawClient.connect(port, 'device', { will: { topic, payload: Buffer.from('will'), qos: 1, retain: false } })
    for (const qos of [2, 0, 1] as const)
      client.send({ cmd: 'publish', topic, payload: `${MARKER} ${qos}`, qos, dup: false, retain: false, messageId: qos + 1 })
    // The takeover makes the will due while the three messages still wait for their upload.
    await client.drain()
    await RawClient.connect(port, 'device')
    assert.deepEqual(await readUpTo(port, 'will'), ['http', 'amqp', '2', '0', '1', 'will'])
  })

  await context.test('a Kafka batch that waits for its upload while its producer is fenced is never read', async () => {
    await api.ask('POST', '/kafka/topics', { name: 'orders' })
    const producerOf = async (): Promise<WireProducer> => new WireProducer(await WireClient.connect(context, node.kafkaPort), 'orders')
    const [zombie, successor] = [await producerOf(), await producerOf()]
    const codes = [await zombie.init(), await zombie.send(`${MARKER} committed`), await zombie.end('commit')]
    codes.push(await zombie.send(`${MARKER} aborted`))
    const racing = zombie.send(`${MARKER} racing`)
    codes.push(await successor.init(), await successor.send(`${MARKER} later`), await successor.end('commit'))
    assert.deepEqual([...new Set(codes)], [KAFKA_ERROR.none])
    // On a slow machine the upload may win the race, and the batch is aborted with its transaction.
    const allowed: readonly number[] = [KAFKA_ERROR.invalidProducerEpoch, KAFKA_ERROR.none]
    assert.ok(allowed.includes(await racing))
    assert.deepEqual(await runKcat(node.bootstrap, '-C -e -q -t orders'), [`${MARKER} committed`, `${MARKER} later`])
  })

  await context.test('a graceful stop stores the messages that are not acknowledged', async () => {
    const { client } = await RawClient.connect(port, 'last')
    client.send({ cmd: 'publish', topic: 'plant/last', payload: `${MARKER} last`, qos: 0, dup: false, retain: false })
    await client.drain()
    assert.equal(await node.process.stop(), 0)
    assert.deepEqual(filesWith(node.directory, MARKER), [])
    await node.again()
    await readUpTo(port, 'last')
  })
})

test('a Kafka topic cannot be both compacted and external, in either order', async (context) => {
  const config = lakeAt(temporaryDirectory(context))
  const node = await startKafkaNode(context, { config, settings: [ADMIN] })
  const api = await ConnectorApi.login(node.process.httpPort)
  const compacted = { settings: { 'cleanup.policy': 'compact' } }
  const set = (name: string, order: number, settings: object): Promise<unknown> =>
    api.ask('PUT', `/topic-settings/${name}`, { order, settings })
  await api.ask('POST', '/kafka/topics', { name: 'table', ...compacted })
  await assert.rejects(set('all', 1, { filter: '#', ...EXTERNAL }), /matches the compacted Kafka topic 'table'/)
  await set('exception', 0, { filter: 'table', storage: 'segment' })
  await set('all', 1, { filter: '#', ...EXTERNAL })
  await assert.rejects(api.ask('POST', '/kafka/topics', { name: 'events', ...compacted }), /cannot be compacted/)
  await api.ask('POST', '/kafka/topics', { name: 'events' })
  await assert.rejects(api.ask('PATCH', '/kafka/topics/events', compacted), /cannot be compacted/)

  await api.ask('DELETE', '/topic-settings/exception')
  const wire = await WireClient.connect(context, node.kafkaPort)
  const topics = [{ name: 'table', partitions: [{ index: 0, records: sentBatch([{ key: 'k', value: 'v' }]) }] }]
  const response = await wire.call(PRODUCE, { transactionalId: null, acks: -1, timeoutMs: 30_000, topics }, 9)
  assert.equal(response.topics[0]?.partitions[0]?.error, KAFKA_ERROR.policyViolation)
  assert.match((await fetchWithNames(node.process, '/health/ready')).text, /the Kafka topic 'table' accepts no messages/)
})

test('a broker whose archive is another directory acknowledges nothing until it is corrected', async (context) => {
  const configAt = (path: string): string => lakeAt(path) + tomlTable('topic', { filter: 'plant/#', ...EXTERNAL })
  const config = configAt(temporaryDirectory(context))
  const cluster = await MetaCluster.start(context, { nodes: 1, config, settings: ['roles=meta,broker,engine'] })
  await subscribeAndLeave(cluster.process(1).port, 'reader', 1, 'plant/#')
  const clientAt = async (port: number): Promise<RawClient> =>
    (await RawClient.connectPatiently(port, `at-${port}`, { protocolVersion: 5 })).client
  assert.equal(await publish(await clientAt(cluster.process(1).port), 'plant/a', 'first'), 0)
  const stray = await cluster.spawnBroker('stray', { config: configAt(temporaryDirectory(context)) })
  await stray.untilReady()
  const client = await clientAt(stray.port)
  assert.equal(await publish(client, 'plant/a', 'refused'), 0x97)
  await untilMetric(stray, 'robustmq_alarm{alarm="external_store"}', (value) => value === 1)
  assert.match((await fetchText(stray, '/health/ready')).text, /archive 'lake' of this node is not the store that the cluster uses/)
  await stray.reload(config)
  assert.equal(await publish(client, 'plant/a', 'second'), 0)
  assert.deepEqual(await readUpTo(stray.port, 'second'), ['first', 'second'])
})
