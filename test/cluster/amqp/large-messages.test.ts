// SPDX-License-Identifier: Apache-2.0
// Messages of 64 MiB in AMQP and Kafka, on three nodes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfirmChannel } from 'amqplib'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { TopicClient } from '../kafka/shared/shared-topic.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, type TestScope } from '../server-process.ts'
import { connectAmqp, endpointAt, openChannel } from './amqp-nodes.ts'

const MIB = 1024 * 1024
const OPTIONS = { timeout: 300_000 }
const RAISED = ['amqp.message_bytes_max=64MiB', 'kafka.batch_bytes_max=64MiB']

/** The pattern's length divides no frame size, so a misplaced frame changes the content. */
const bodyOf = (bytes: number): Buffer => Buffer.alloc(bytes, 'large message')

async function startCluster(context: TestScope, limits: () => readonly string[]) {
  const ports: number[] = []
  while (ports.length < 6) ports.push(await freePort())
  const cluster = await MetaCluster.start(context, {
    settings: ['roles=meta,broker,engine', 'engine.stripes=1', `admin.password=${PASSWORD}`],
    settingsOf: (node) => [`amqp.port=${ports[node - 1]}`, `kafka.port=${ports[node + 2]}`, ...limits()],
  })
  return {
    cluster,
    channelAt: async (node: number) => await openChannel(await connectAmqp(endpointAt(ports[node - 1] ?? 0))),
    topicAt: async (node: number) => new TopicClient(await WireClient.connect(context, ports[node + 2] ?? 0), 'scans'),
  }
}

async function publish(channel: ConfirmChannel, queue: string, body: Buffer): Promise<void> {
  channel.sendToQueue(queue, body, { persistent: true })
  await channel.waitForConfirms()
}

test('the largest messages are replicated, caught up with, dead-lettered and delivered', OPTIONS, async (context) => {
  // The node that catches up has the default limits.
  let limits = RAISED
  const { cluster, channelAt, topicAt } = await startCluster(context, () => limits)
  const [body, value] = [bodyOf(64 * MIB), bodyOf(63 * MIB).toString()]
  const first = await channelAt(1)
  await first.assertQueue('dead', { maxLength: 1, overflow: 'reject-publish' })
  await first.assertQueue('work', {
    deadLetterExchange: '',
    deadLetterRoutingKey: 'dead',
    arguments: { 'x-queue-type': 'quorum', 'x-dead-letter-strategy': 'at-least-once', 'x-overflow': 'reject-publish' },
  })
  await publish(first, 'dead', Buffer.from('in the way'))
  const topic = await (await topicAt(1)).create(1, { 'max.message.bytes': String(100 * MIB) })
  assert.equal(await topic.produce(0, ['small']), 0)

  assert.equal(await cluster.process(3).stop(), 0)
  await publish(first, 'work', body)
  assert.equal(await topic.produce(0, [value]), 1)
  // A batch that no node accepts from another would stall its partition.
  assert.equal(await topic.produce(0, ['x'.repeat(90 * MIB)]), -KAFKA_ERROR.messageTooLarge)

  // Its target is full, so the dead letter is set aside, and leaves the way free for the next message.
  const second = await channelAt(2)
  const rejected = await second.get('work')
  assert.ok(rejected !== false && rejected.content.equals(body))
  second.reject(rejected, false)

  limits = []
  await (await cluster.spawn(3)).untilReady()
  // Until node 3 has caught up, the logs would have no quorum without node 1.
  await cluster.mustCtl('wait')
  await cluster.process(1).kill()
  const third = await channelAt(3)
  await until(() => third.get('dead', { noAck: true }))
  assert.ok((await until(() => third.get('dead', { noAck: true }))).content.equals(body))
  const reader = await topicAt(3)
  await eventually(async () => assert.ok((await reader.fetch(0, 1)).values[0] === `1:${value}`))
  for (const node of cluster.nodes) assert.doesNotMatch(cluster.process(node).stdout + cluster.process(node).stderr, /cannot be set aside/)
})
