// SPDX-License-Identifier: Apache-2.0
// Kafka depends only on the broker. The node runs in this process, because no configuration leaves a protocol out.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { loadConfig } from '#base/config/load'
import { kafkaProtocol } from '#protocol'
import { composeNode } from '../../../roles/compose/node.ts'
import { Node } from '../../../roles/node.ts'
import { openEarlyPorts, openPorts, storeComponent } from '../../../roles/ports.ts'
import { eventually } from '../eventually.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'

const { Kafka, logLevel, Partitioners } = kafkajs

test('a node without MQTT serves a Kafka producer and consumer group, and stops cleanly', async (context) => {
  const port = await freePort()
  const loaded = loadConfig({
    settings: [`data_path=${temporaryDirectory(context)}`, `kafka.port=${port}`, 'kafka.initial_rebalance_delay=0s', 'http_port=0'],
  })
  assert.ok(loaded.kind === 'loaded')
  const early = openEarlyPorts(loaded.config, () => undefined)
  const ports = await openPorts(early, loaded.config, (reason) => assert.fail(reason))
  const view = { unready: () => [], warnings: () => [], rollbackRisks: async () => [], metrics: ports.metrics }
  const node = new Node(early.clock, early.logger)
  context.after(async () => void (await node.stop()))
  await node.start([storeComponent(ports), ...composeNode(ports, loaded.config, view, undefined, undefined, [kafkaProtocol])])
  assert.deepEqual(node.addresses(), [`kafka 127.0.0.1:${port}`])
  assert.doesNotMatch(await ports.metrics.exposition(), /^robustmq_connections /m)

  const kafka = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  await producer.send({ topic: 'orders', messages: ['first', 'second'].map((value) => ({ partition: 0, value })) })
  await producer.disconnect()
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 100 })
  const received: string[] = []
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void received.push(String(message.value)) })
  await eventually(() => assert.deepEqual(received, ['first', 'second']))
  await consumer.disconnect()
  assert.deepEqual(await node.stop(), { kind: 'clean' })
})
