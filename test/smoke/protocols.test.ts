// SPDX-License-Identifier: Apache-2.0
// One real node and a client of each protocol: acknowledged messages survive kill -9 byte for byte.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { connect, connectAsync } from 'mqtt'
import { connectAmqp, openChannel, startAmqpNode } from '../cluster/amqp/amqp-nodes.ts'
import { until } from '../cluster/eventually.ts'
import { startKafkaNode } from '../cluster/kafka/kafka-nodes.ts'
import { messageOf, RocketmqWireClient } from '../cluster/rocketmq/wire-client.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../cluster/server-process.ts'

const PAYLOADS = [
  Buffer.from('{"id":9007199254740993,"temp":21.0}'),
  Buffer.from('Größe 温度'),
  Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)),
]

test('MQTT: an offline persistent session receives its messages after the node was killed', async (context) => {
  const node = await startKafkaNode(context)
  const url = `mqtt://127.0.0.1:${node.process.port}`
  const session = { clientId: 'archive', clean: false, reconnectPeriod: 0 }
  const subscriber = await connectAsync(url, session)
  await subscriber.subscribeAsync('plant/#', { qos: 1 })
  await subscriber.endAsync()
  const publisher = await connectAsync(url, { reconnectPeriod: 0 })
  for (const payload of PAYLOADS) await publisher.publishAsync('plant/line1', payload, { qos: 1 })
  await publisher.endAsync()

  await node.process.kill()
  await node.again()

  const received: unknown[] = []
  const resumed = connect(url, session).on('message', (topic, payload) => received.push([topic, payload]))
  await until(() => received.length >= PAYLOADS.length).finally(() => resumed.endAsync())
  assert.deepEqual(
    received,
    PAYLOADS.map((payload) => ['plant/line1', payload]),
  )
})

test('Kafka: a consumer group reads the produced records after the node was killed', async (context) => {
  const node = await startKafkaNode(context)
  const kafka = new kafkajs.Kafka({ brokers: [node.bootstrap], logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  await producer.connect()
  await producer.send({ topic: 'orders', messages: PAYLOADS.map((value) => ({ key: 'line1', value })) })
  await producer.disconnect()

  await node.process.kill()
  await node.again()

  const received: unknown[] = []
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void received.push([message.offset, String(message.key), message.value]) })
  await until(() => received.length >= PAYLOADS.length).finally(() => consumer.disconnect())
  assert.deepEqual(
    received,
    PAYLOADS.map((value, offset) => [String(offset), 'line1', value]),
  )
})

test('AMQP: a consumer receives the confirmed messages after the node was killed', async (context) => {
  const node = await startAmqpNode(context)
  const publisher = await openChannel(await connectAmqp(node))
  await publisher.assertQueue('jobs', { durable: true })
  await publisher.bindQueue('jobs', 'amq.direct', 'line1')
  for (const payload of PAYLOADS) publisher.publish('amq.direct', 'line1', payload, { persistent: true })
  await publisher.waitForConfirms()

  await node.process.kill()
  await node.restart()

  const received: unknown[] = []
  const consumer = await openChannel(await connectAmqp(node))
  await consumer.consume('jobs', (message) => received.push([message?.fields.routingKey, message?.content]))
  await until(() => received.length >= PAYLOADS.length)
  assert.deepEqual(
    received,
    PAYLOADS.map((payload) => ['line1', payload]),
  )
})

test('RocketMQ: a consumer group receives the sent messages after the node was killed', async (context) => {
  const port = await freePort()
  const options = { directory: temporaryDirectory(context), settings: [`rocketmq.port=${port}`], context }
  const node = await ServerProcess.start(options)
  const producer = new RocketmqWireClient(context, `127.0.0.1:${port}`)
  const { status } = await producer.send(PAYLOADS.map((payload) => messageOf('orders', payload, { tag: 'line1' })))
  assert.equal(status.message, 'OK')

  await node.kill()
  await ServerProcess.start(options)

  const received: unknown[] = []
  const consumer = new RocketmqWireClient(context, `127.0.0.1:${port}`)
  await until(async () => {
    for (const { systemProperties, body } of await consumer.receive({ group: 'billing', topic: 'orders' }, PAYLOADS.length, 3_600_000))
      received.push([systemProperties.tag, body])
    return received.length >= PAYLOADS.length
  })
  assert.deepEqual(
    received,
    PAYLOADS.map((payload) => ['line1', payload]),
  )
})
