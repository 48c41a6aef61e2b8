// SPDX-License-Identifier: Apache-2.0
// A node says so when a client runs into a difference from Apache Kafka.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { OFFSET_COMMIT, OFFSET_FETCH } from '../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { ServerProcess } from '../../server-process.ts'
import { startKafkaNode } from '../kafka-nodes.ts'
import { TopicClient } from '../shared/shared-topic.ts'
import { WireClient } from '../wire-client.ts'

const BOUNDED = { 'message.timestamp.before.max.ms': 3_600_000 }

test('ignored configs, old timestamps, stray publishes and the lag of a view cause warnings', async (context) => {
  const { process, kafkaPort } = await startKafkaNode(context, { config: 'kafka.topic = [{ name = "view", filter = "a/#" }]' })
  const wire = await WireClient.connect(context, kafkaPort)
  const publish = async (topic: string, qos: string) =>
    assert.equal(await (await ServerProcess.run(['pub', '-p', String(process.port), '-t', topic, '-q', qos, '-m', 'x'])).exited, 0)
  const orders = new TopicClient(wire, 'orders')
  await orders.tryCreate(1, { 'compression.type': 'zstd', 'retention.ms': 60_000 })
  await process.untilWritten('compression.type changes nothing')
  assert.equal(await orders.produce(0, ['old']), 0)
  await process.untilWritten('further from the present than retention.ms')

  assert.doesNotMatch(process.stdout + process.stderr, /do not reach the consumers/)
  await publish('orders', '0')
  await process.untilWritten('kafka-views create orders-mqtt orders')
  await publish('later', '1')
  await new TopicClient(wire, 'later').tryCreate(1, {})
  await process.untilWritten('kafka-views create later-mqtt later')

  await wire.call(OFFSET_COMMIT, {
    groupId: 'g',
    generation: -1,
    memberId: '',
    topics: [{ name: 'view', partitions: [{ index: 0, offset: 0, metadata: '' }] }],
  })
  await wire.call(OFFSET_FETCH, { groupId: 'g', topics: null }, 7)
  await process.untilWritten('overstate the lag of a view')
})

test('timestamp bounds are enforced, and one node refuses min.insync.replicas=2', async (context) => {
  const { kafkaPort } = await startKafkaNode(context)
  const orders = new TopicClient(await WireClient.connect(context, kafkaPort), 'orders')
  assert.equal((await orders.tryCreate(1, { 'min.insync.replicas': 2 })).error, KAFKA_ERROR.invalidConfig)
  await orders.create(1, BOUNDED)
  assert.equal(await orders.produce(0, ['old']), -KAFKA_ERROR.invalidTimestamp)
  assert.equal(await orders.produce(0, [{ value: 'new', timeMs: Date.now() }]), 0)
})
