// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { LIST_OFFSETS } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { OFFSET_COMMIT } from '../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { until } from '../../eventually.ts'
import { untilMetric } from '../../process-figures.ts'
import { startKafkaNode } from '../kafka-nodes.ts'
import { WireClient } from '../wire-client.ts'

test("the end offset and lag of a view leave out expired messages and other topics' messages", async (context) => {
  const node = await startKafkaNode(context, {
    config: '[kafka]\ntopic = [{ name = "view", filter = "shown" }]',
    settings: ['engine.stripes=1'],
  })
  const wire = await WireClient.connect(context, node.kafkaPort)
  const client = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { protocolVersion: 5, reconnectPeriod: 0 })
  context.after(() => void client.end(true))
  const end = async () =>
    (await wire.call(LIST_OFFSETS, { topics: [{ name: 'view', partitions: [{ index: 0, timeMs: -1 }] }] })).topics[0]?.partitions[0]?.offset
  await Promise.all(Array.from({ length: 50 }, (_, at) => client.publishAsync(at % 5 === 4 ? 'shown' : 'other', 'x', { qos: 1 })))
  assert.equal(await end(), 50)

  for (let left = 7; left > 0; left--) await client.publishAsync('shown', 'x', { qos: 1, properties: { messageExpiryInterval: 1 } })
  await wire.call(OFFSET_COMMIT, {
    groupId: 'g',
    generation: -1,
    memberId: '',
    topics: [{ name: 'view', partitions: [{ index: 0, offset: 0, metadata: '' }] }],
  })

  await until(async () => (await end()) === 50, { what: 'the end offset stays behind expired messages' })
  await untilMetric(node.process, 'robustmq_kafka_lag', (lag) => lag === 10)
})
