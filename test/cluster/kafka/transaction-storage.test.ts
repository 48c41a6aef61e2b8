// SPDX-License-Identifier: Apache-2.0
// Readers see exactly the committed records after compaction, and after a restore from an archive.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import kafkajs from 'kafkajs'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { Client } from '../../conformance/harness/client.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { type KafkaNode, startKafkaNode } from './kafka-nodes.ts'
import { runKcat } from './kcat.ts'
import { WireClient } from './wire-client.ts'
import { WireProducer } from './wire-producer.ts'

const topic = 'orders'
const LAST = 'v-last'
const settings = [`admin.password=${PASSWORD}`, 'engine.stripes=1', 'engine.retention.check_interval=1s']

const kafkaOf = ({ bootstrap }: KafkaNode): kafkajs.Kafka =>
  new kafkajs.Kafka({ brokers: [bootstrap], logLevel: kafkajs.logLevel.NOTHING, connectionTimeout: 60_000, retry: { retries: 10 } })

async function readWithKafkajs(node: KafkaNode, offset: number): Promise<string[]> {
  const groupId = `from-${offset}`
  const api = await ConnectorApi.login(node.process.httpPort)
  await api.ask('POST', `/kafka/groups/${groupId}/reset`, { topic, to: String(offset) })
  const consumer = kafkaOf(node).consumer({ groupId, maxWaitTimeInMs: 100 })
  const values: string[] = []
  try {
    await consumer.subscribe({ topic })
    await consumer.run({ eachMessage: async ({ message }) => void values.push(String(message.value)) })
    return await until(() => values.includes(LAST) && values)
  } finally {
    await consumer.disconnect()
  }
}

async function resumeSession(context: TestContext, node: KafkaNode): Promise<Client> {
  const client = await Client.open(node.process.port, 4)
  context.after(() => client.destroy())
  await client.connect({ clientId: 'offline', cleanStart: false })
  return client
}

async function subscribeOffline(context: TestContext, node: KafkaNode): Promise<void> {
  const client = await resumeSession(context, node)
  await client.subscribe(topic, 1)
  await client.disconnect()
}

async function assertAllRead(context: TestContext, node: KafkaNode, expected: readonly string[]): Promise<void> {
  const api = await ConnectorApi.login(node.process.httpPort)
  const session = await resumeSession(context, node)
  const seen = {
    kcat: await runKcat(node.bootstrap, `-C -e -q -t ${topic}`),
    kafkajs: await readWithKafkajs(node, 0),
    mqtt: (await session.receiveUntil(LAST)).map(({ payload }) => payload),
    search: JSON.stringify(await api.ask('GET', `/messages?topic=${topic}&order=oldest`)).match(/v-\w+/g),
  }
  assert.deepEqual(seen, { kcat: expected, kafkajs: expected, mqtt: expected, search: expected })
}

test('nested aborted transactions hide only their own records, before and after compaction', async (context) => {
  const node = await startKafkaNode(context, { settings })
  const kafka = kafkaOf(node)
  const admin = kafka.admin()
  const [one, two] = [kafka.producer({ transactionalId: 'one' }), kafka.producer({ transactionalId: 'two' })]
  for (const client of [admin, one, two]) {
    context.after(() => client.disconnect())
    await client.connect()
  }
  await admin.createTopics({ topics: [{ topic, numPartitions: 1 }] })
  await subscribeOffline(context, node)
  const begin = async (producer: kafkajs.Producer, value: string, ...keys: readonly string[]): Promise<kafkajs.Transaction> => {
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: keys.map((key) => ({ key, value })) })
    return transaction
  }
  await (await begin(one, 'v-replaced', 'b')).commit()
  await (await begin(one, 'v-kept', 'a')).commit()
  const [outer, inner] = [await begin(one, 'v-aborted', 'a'), await begin(two, 'v-aborted', 'a', 'b')]
  await inner.abort()
  await outer.abort()
  await (await begin(two, 'v-later', 'b')).commit()
  await runKcat(node.bootstrap, `-P -t ${topic} -k c`, `${LAST}\n`)

  await context.test('kafkajs starts inside both transactions', async () => {
    assert.deepEqual(await readWithKafkajs(node, 6), ['v-later', LAST])
  })

  await context.test('only their markers remain', async () => {
    const expected = ['v-kept', 'v-later', LAST]
    const configEntries = [
      { name: 'cleanup.policy', value: 'compact' },
      { name: 'segment.ms', value: '1' },
      { name: 'min.cleanable.dirty.ratio', value: '0' },
    ]
    await admin.alterConfigs({ validateOnly: false, resources: [{ type: kafkajs.ConfigResourceTypes.TOPIC, name: topic, configEntries }] })
    const readUncommitted = () => runKcat(node.bootstrap, `-C -e -q -t ${topic} -X isolation.level=read_uncommitted`)
    await eventually(async () => assert.deepEqual(await readUncommitted(), expected), { intervalMs: 500 })
    await assertAllRead(context, node, expected)
  })
})

test('a restore from an archive has neither aborted nor undecided records and offsets', async (context) => {
  const [bucket, directory, file] = [temporaryDirectory(context), temporaryDirectory(context), `${temporaryDirectory(context)}/node.toml`]
  const config = `
[[archive]]
name = "cold"
type = "directory"
path = "${bucket}"
pack_age = "1s"

[[topic]]
filter = "${topic}"
archive = "cold"
`
  writeFileSync(file, config)
  const old = await startKafkaNode(context, { config, settings })
  const api = await ConnectorApi.login(old.process.httpPort)
  const wire = await WireClient.connect(context, old.kafkaPort)
  await wire.call(CREATE_TOPICS, { topics: [{ name: topic, partitionCount: 1 }] })
  await subscribeOffline(context, old)
  const producer = new WireProducer(wire, topic)
  assert.equal(await producer.init(), 0)
  assert.deepEqual([await producer.send('v-aborted'), await producer.end('abort')], [0, 0])
  assert.deepEqual([await producer.send('v-before'), await producer.sendOffset(1), await producer.end('commit')], [0, 0, 0])
  assert.equal(await producer.sendOffset(2), 0)
  await api.ask('POST', '/archives/snapshot')

  assert.deepEqual([await producer.send('v-aborted'), await producer.end('abort')], [0, 0])
  assert.deepEqual([await producer.send('v-after'), await producer.end('commit'), await producer.send('v-open')], [0, 0, 0])
  await eventually(async () => {
    const { data } = (await api.ask('GET', '/archives')) as { readonly data: readonly { readonly messages: number }[] }
    assert.equal(data[0]?.messages, 6, 'two records and four markers')
  })
  await old.process.kill()
  const restore = await ServerProcess.run(['ctl', 'archive', 'restore', file, '--take-over', '--set', `data_path=${directory}`])
  assert.equal(await restore.exited, 0, restore.stderr)

  const node = await startKafkaNode(context, { config, settings, directory })
  producer.wire = await WireClient.connect(context, node.kafkaPort)
  assert.equal(await producer.end('commit'), KAFKA_ERROR.invalidProducerIdMapping)
  const successor = new WireProducer(producer.wire, topic)
  assert.deepEqual([await successor.init(), await successor.send('v-aborted'), await successor.end('abort')], [0, 0, 0])
  assert.deepEqual([await successor.send(LAST), await successor.end('commit')], [0, 0])
  await assertAllRead(context, node, ['v-before', 'v-after', LAST])
  await eventually(async () => assert.equal(await successor.offset(), 1))
})
