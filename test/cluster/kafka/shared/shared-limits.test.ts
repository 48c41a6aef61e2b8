// SPDX-License-Identifier: Apache-2.0
// What shared partitions refuse, and what a restart and a restore keep.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { OFFSET_FOR_LEADER_EPOCH } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { BATCH_AT, BATCH_ATTRIBUTE } from '../../../../src/protocol/kafka/record/kafka-batch.ts'
import { SHARE_GROUP_HEARTBEAT } from '../../../../src/protocol/kafka/share/share-api.ts'
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../../src/protocol/kafka/topic/request/reassignments.ts'
import { changed, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { ConnectorApi, PASSWORD } from '../../connector-api.ts'
import { ServerProcess, temporaryDirectory } from '../../server-process.ts'
import { type KafkaNode, startKafkaNode } from '../kafka-nodes.ts'
import { runKcat } from '../kcat.ts'
import { WireClient } from '../wire-client.ts'
import { WireProducer } from '../wire-producer.ts'
import { type Outcome, SHARED, TopicClient } from './shared-topic.ts'

const ADMIN = [`admin.password=${PASSWORD}`, 'kafka.cluster_admins=ANONYMOUS']

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

const ctl = ({ directory, process }: KafkaNode, ...words: readonly string[]): Promise<void> =>
  run('ctl', ...words, '--set', `data_path=${directory}`, '--set', `http_port=${process.httpPort}`)

function assertRefused(outcome: Outcome | undefined, error: number, reason: RegExp): void {
  assert.equal(outcome?.error, error)
  assert.match(outcome.message ?? '', reason)
}

test('features that need a log per partition are refused with the reason', async (context) => {
  const config = `
archive = [{ name = "cold", type = "directory", path = "${temporaryDirectory(context)}" }]
topic = [{ filter = "archived", archive = "cold" }, { filter = "external", storage = "external", archive = "cold" }]
`
  const node = await startKafkaNode(context, {
    config,
    settings: [...ADMIN, 'kafka.default_model=shared', 'kafka.shared_partitions_max=20000'],
  })
  const [wire, api] = [await WireClient.connect(context, node.kafkaPort), await ConnectorApi.login(node.process.httpPort)]
  const topic = (name: string): TopicClient => new TopicClient(wire, name)
  const modelOf = async (name: string): Promise<unknown> => ((await api.ask('GET', `/kafka/topics/${name}`)) as { model: string }).model
  const { invalidConfig, policyViolation } = KAFKA_ERROR
  const orders = topic('orders')
  assert.equal((await orders.tryCreate(15_000, {})).error, 0)
  assert.equal(await modelOf('orders'), 'shared')
  assertRefused(await topic('more').tryCreate(5001, {}), policyViolation, /15000 shared partitions.*kafka.shared_partitions_max \(20000\)/)
  assertRefused(await topic('typo').tryCreate(1, { 'robustmq.model': 'share' }), invalidConfig, /independent, shared/)

  for (const [name, given, feature] of [
    ['compacted', { 'cleanup.policy': 'compact' }, /compaction/],
    ['archived', {}, /archives/],
    ['external', {}, /external storage/],
  ] as const) {
    assertRefused(await topic(name).tryCreate(1, { ...SHARED, ...given }), invalidConfig, feature)
    assert.deepEqual([(await topic(name).tryCreate(1, given)).error, await modelOf(name)], [0, 'independent'])
  }
  assertRefused(await orders.alter({ 'cleanup.policy': 'compact,delete' }), invalidConfig, /compaction/)
  assertRefused(await orders.alter({ 'robustmq.model': 'independent' }), invalidConfig, /fixed at creation/)
  assertRefused(await topic('compacted').alter(SHARED), invalidConfig, /fixed at creation/)
  await assert.rejects(ctl(node, 'topic-settings', 'put', 'orders', 'filter=orders', 'archive=cold'), /does not support archives/)

  const producer = new WireProducer(wire, 'orders', 'classic')
  await producer.init()
  assert.equal(await producer.send('classic'), policyViolation)
  await node.process.untilWritten('does not support transactions')
  const batch = changed(sentBatch(['KIP-890'], { producer: producer.sender.producer, sequence: 0 }), (bytes) =>
    bytes.writeUInt16BE(BATCH_ATTRIBUTE.transactional, BATCH_AT.attributes),
  )
  assertRefused(await orders.send(0, batch, 'orders'), policyViolation, /transactions/)
  const joined = await wire.call(SHARE_GROUP_HEARTBEAT, { groupId: 'jobs', memberId: 'one', epoch: 0, topicNames: ['orders'] })
  assertRefused(joined, KAFKA_ERROR.invalidRequest, /share groups/)
  const moved = await wire.call(ALTER_PARTITION_REASSIGNMENTS, { topics: [{ name: 'orders', partitions: [{ index: 0, replicas: [1] }] }] })
  assertRefused(moved.topics[0]?.partitions[0], KAFKA_ERROR.invalidReplicaAssignment, /reassignment/)
  assert.deepEqual([await orders.produce(0, ['plain']), await orders.readAll(0)], [0, ['0:plain']])

  // A restore from archives has the topic, without its messages.
  const [file, directory] = [`${temporaryDirectory(context)}/node.toml`, temporaryDirectory(context)]
  writeFileSync(file, config)
  await ctl(node, 'archive', 'snapshot')
  await node.process.kill()
  await run('ctl', 'archive', 'restore', file, '--take-over', '--set', `data_path=${directory}`)
  const restored = await startKafkaNode(context, { directory, config })
  const empty = new TopicClient(await WireClient.connect(context, restored.kafkaPort), 'orders')
  assert.deepEqual([await empty.readAll(0), await empty.produce(0, ['new']), await empty.readAll(0)], [[], 0, ['0:new']])
})

test("the manual's topic keeps its offsets and producers through a kill, and through a backup and a restore", async (context) => {
  const node = await startKafkaNode(context, { settings: ADMIN })
  await ctl(node, 'kafka-topics', 'create', 'devices', '--partitions', '10000', 'robustmq.model=shared')
  await runKcat(node.bootstrap, '-P -t devices -p 9999', 'hello\n')
  const clientOf = async ({ kafkaPort }: KafkaNode): Promise<TopicClient> =>
    new TopicClient(await WireClient.connect(context, kafkaPort), 'devices')
  const before = await clientOf(node)
  for (const sequence of [0, 1, 2]) for (const index of [3, 7]) await before.produce(index, [`v${sequence}`], { producer: 1, sequence })
  await before.deleteBefore(7, 1)
  const [file, directory] = [`${temporaryDirectory(context)}/backup`, temporaryDirectory(context)]
  await ctl(node, 'backup', file)
  await node.process.kill()
  await run('restore', file, '--set', `data_path=${directory}`)

  for (const [started, epochEnd] of [
    [await node.again(), 4],
    [await startKafkaNode(context, { directory }), 3],
  ] as const) {
    const after = await clientOf(started)
    assert.deepEqual(await runKcat(started.bootstrap, '-C -e -q -t devices -p 9999'), ['hello'])
    assert.equal(await after.produce(7, ['v2'], { producer: 1, sequence: 2 }), 2)
    assert.equal(await after.produce(7, ['v3'], { producer: 1, sequence: 3 }), 3)
    assert.deepEqual(await after.readAll(7), ['1:v1', '2:v2', '3:v3'])
    // A restore begins a new leader epoch, at the partition's own offset.
    const { topics } = await after.wire.call(OFFSET_FOR_LEADER_EPOCH, {
      topics: [{ name: 'devices', partitions: [{ index: 7, leaderEpoch: 0 }] }],
    })
    assert.equal(topics[0]?.partitions[0]?.endOffset, epochEnd)
  }
})
