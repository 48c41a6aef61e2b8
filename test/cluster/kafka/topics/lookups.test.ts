// SPDX-License-Identifier: Apache-2.0
// ListConfigResources, and the highest timestamp of a partition that DeleteRecords has cut.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { LIST_OFFSETS } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { PRODUCE } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_RECORDS } from '../../../../src/protocol/kafka/topic/request/delete-records.ts'
import { DELETE_TOPICS } from '../../../../src/protocol/kafka/topic/request/delete-topics.ts'
import { DESCRIBE_LOG_DIRS } from '../../../../src/protocol/kafka/topic/request/describe-cluster.ts'
import { LIST_CONFIG_RESOURCES } from '../../../../src/protocol/kafka/topic/request/list-config-resources.ts'
import { RESOURCE } from '../../../../src/protocol/kafka/topic/request/resource.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { SENT_MS, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { until } from '../../eventually.ts'
import { MetaCluster } from '../../meta-cluster.ts'
import { freePort } from '../../server-process.ts'
import { startKafkaNode } from '../kafka-nodes.ts'
import { WireClient } from '../wire-client.ts'

const name = 'orders'

async function listed(wire: WireClient, types: readonly number[], version = 1): Promise<number | string[]> {
  const { error, resources } = await wire.call(LIST_CONFIG_RESOURCES, { types }, version)
  return error === 0 ? resources.map(({ type, name }) => `${type} ${name}`) : error
}

test('an administrator without any topic permission creates, lists and deletes topics; others see no name', async (context) => {
  const closed = 'security.acl_default=deny'
  const groups = 'security.acl=[{"permission":"allow","action":"subscribe","topics":["$kafka/group/+"]}]'
  const node = await startKafkaNode(context, { settings: [closed, groups, 'kafka.cluster_admins=ANONYMOUS'] })
  const admin = await WireClient.connect(context, node.kafkaPort)
  await admin.call(CREATE_TOPICS, { topics: [{ name }, { name: 'gone' }] })
  assert.equal((await admin.call(DELETE_TOPICS, { topics: [{ name: 'gone' }] })).topics[0]?.error, 0)
  const settings = [{ name: 'share.auto.offset.reset', operation: 0, value: 'earliest' }]
  await admin.call(INCREMENTAL_ALTER_CONFIGS, { resources: [{ type: RESOURCE.group, name: 'workers', settings }] })
  assert.deepEqual(await listed(admin, []), ['2 orders', '4 1', '8 1', '32 workers'])
  assert.deepEqual(await listed(admin, [RESOURCE.group, RESOURCE.group]), ['32 workers'])
  assert.deepEqual([await listed(admin, [], 0), await listed(admin, [RESOURCE.topic, 3])], [[], KAFKA_ERROR.unsupportedVersion])
  assert.equal((await admin.call(DESCRIBE_LOG_DIRS, { topics: null })).directories[0]?.topics[0]?.name, name)

  await node.process.stop()
  const other = await startKafkaNode(context, { directory: node.directory, settings: [closed] })
  assert.deepEqual(
    await listed(await WireClient.connect(context, other.kafkaPort), [RESOURCE.topic]),
    KAFKA_ERROR.clusterAuthorizationFailed,
  )
})

test('the highest timestamp is that of a remaining message, wherever the log is cut', async (context) => {
  const port = await freePort()
  const settingsOf = (node: number): string[] => (node === 1 ? [`kafka.port=${port}`] : [])
  await MetaCluster.startLayout(context, { founders: ['meta,broker'], joiners: ['engine'] }, { settings: ['engine.stripes=1'], settingsOf })
  const wire = await WireClient.connect(context, port)
  await wire.call(CREATE_TOPICS, { topics: [{ name }] })
  const random = new SimRandom(1)
  // Falling on the whole, so that the cut batch often has the highest time.
  const times = Array.from({ length: 40 }, (_, offset) => SENT_MS - offset + random.range(0, 12))
  for (let at = 0; at < times.length; at += 5) {
    const records = sentBatch(times.slice(at, at + 5).map((timeMs) => ({ value: 'v', timeMs })))
    const request = { acks: -1, timeoutMs: 60_000, topics: [{ name, partitions: [{ index: 0, records }] }] }
    await until(async () => (await wire.call(PRODUCE, request)).topics[0]?.partitions[0]?.error === 0)
  }
  for (let offset = 0; offset <= times.length; offset++) {
    await wire.call(DELETE_RECORDS, { topics: [{ name, partitions: [{ index: 0, offset }] }], timeoutMs: 60_000 })
    const { topics } = await wire.call(LIST_OFFSETS, { topics: [{ name, partitions: [{ index: 0, timeMs: -3 }] }] }, 10 + (offset % 2))
    const timeMs = Math.max(-1, ...times.slice(offset))
    const found = topics[0]?.partitions[0]
    assert.deepEqual([found?.error, found?.timeMs, found?.offset], [0, timeMs, times.indexOf(timeMs, offset)], `cut at ${offset}`)
  }
})
