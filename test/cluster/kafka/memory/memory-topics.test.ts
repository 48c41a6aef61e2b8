// SPDX-License-Identifier: Apache-2.0
// Kafka topics in memory on one node: what they refuse, what removes their records, and what a restart leaves.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { BATCH_AT, BATCH_ATTRIBUTE } from '../../../../src/protocol/kafka/record/kafka-batch.ts'
import { SHARE_GROUP_HEARTBEAT } from '../../../../src/protocol/kafka/share/share-api.ts'
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../../src/protocol/kafka/topic/request/reassignments.ts'
import { depth } from '../../../depth.ts'
import { changed, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { ConnectorApi, PASSWORD } from '../../connector-api.ts'
import { eventually } from '../../eventually.ts'
import { ctlOf } from '../../node-ctl.ts'
import { temporaryDirectory } from '../../server-process.ts'
import { type KafkaNode, startKafkaNode } from '../kafka-nodes.ts'
import { runKcat } from '../kcat.ts'
import { EARLIEST, LATEST, NEWEST, type Outcome, TopicClient } from '../shared/shared-topic.ts'
import { WireClient } from '../wire-client.ts'
import { WireProducer } from '../wire-producer.ts'
import { createInMemory, IN_MEMORY } from './memory-topic.ts'

const ADMIN = [`admin.password=${PASSWORD}`, 'kafka.cluster_admins=ANONYMOUS']
const { invalidConfig, offsetOutOfRange, policyViolation } = KAFKA_ERROR

function assertRefused(outcome: Outcome | undefined, error: number, reason: RegExp): void {
  assert.equal(outcome?.error, error)
  assert.match(outcome.message ?? '', reason)
}

const topicAt = async (context: TestContext, { kafkaPort }: KafkaNode, name: string): Promise<TopicClient> =>
  new TopicClient(await WireClient.connect(context, kafkaPort), name)

test('what needs a stored log is refused with the reason, and operators see that the topic is in memory', async (context) => {
  const config = `
archive = [{ name = "cold", type = "directory", path = "${temporaryDirectory(context)}" }]
topic = [{ filter = "archived", archive = "cold" }, { filter = "external", storage = "external", archive = "cold" }]
`
  const node = await startKafkaNode(context, { config, settings: [...ADMIN, 'kafka.default_model=shared'] })
  const [wire, ctl] = [await WireClient.connect(context, node.kafkaPort), await ctlOf(node.process.httpPort)]
  const refuses = async (line: string, reason: RegExp): Promise<void> => {
    const { code, err } = await ctl.run(line)
    assert.notEqual(code, 0, line)
    assert.match(err, reason)
  }
  assert.match(await ctl.done('kafka-topics create ticks robustmq.storage=memory --dry-run'), /loses its messages when its broker stops/)
  await ctl.done('kafka-topics create ticks robustmq.storage=memory --partitions 3')
  const ticks = new TopicClient(wire, 'ticks')

  for (const [name, given, reason] of [
    ['compacted', { 'cleanup.policy': 'compact' }, /memory does not support compaction/],
    ['shared', { 'robustmq.model': 'shared' }, /memory does not support robustmq.model=shared/],
    ['archived', {}, /memory does not support archives/],
    ['external', {}, /memory does not support external storage/],
    ['flushed', { 'flush.messages': 1 }, /never written to disk/],
    ['in-sync', { 'min.insync.replicas': 2 }, /acknowledged by 1 of 1 replicas/],
    ['typo', { 'robustmq.storage': 'ram' }, /disk, memory/],
  ] as const)
    assertRefused(await new TopicClient(wire, name).tryCreate(1, { ...IN_MEMORY, ...given }), invalidConfig, reason)
  await refuses('kafka-topics create replicated robustmq.storage=memory --replicas 3', /must be 1/)
  await refuses('kafka-topics update ticks --replicas 3 --yes', /must be 1/)
  await refuses('topic-settings put ticks filter=ticks archive=cold', /memory does not support archives/)
  assertRefused(await ticks.alter({ 'cleanup.policy': 'compact' }), invalidConfig, /compaction/)
  assertRefused(await ticks.alter({ 'robustmq.storage': 'disk' }), invalidConfig, /fixed at creation/)
  assertRefused(await (await new TopicClient(wire, 'stored').create(1)).alter(IN_MEMORY), invalidConfig, /fixed at creation/)
  await ctl.done('kafka-topics unset ticks robustmq.storage')

  const producer = new WireProducer(wire, 'ticks', 'classic')
  await producer.init()
  assert.equal(await producer.send('classic'), policyViolation)
  const batch = changed(sentBatch(['KIP-890'], { producer: producer.sender.producer, sequence: 0 }), (bytes) =>
    bytes.writeUInt16BE(BATCH_ATTRIBUTE.transactional, BATCH_AT.attributes),
  )
  assertRefused(await ticks.send(0, batch, 'ticks'), policyViolation, /memory does not support transactions/)
  const joined = await wire.call(SHARE_GROUP_HEARTBEAT, { groupId: 'jobs', memberId: 'one', epoch: 0, topicNames: ['ticks'] })
  assertRefused(joined, KAFKA_ERROR.invalidRequest, /memory does not support share groups/)
  const moved = await wire.call(ALTER_PARTITION_REASSIGNMENTS, { topics: [{ name: 'ticks', partitions: [{ index: 0, replicas: [1] }] }] })
  assertRefused(moved.topics[0]?.partitions[0], KAFKA_ERROR.invalidReplicaAssignment, /reassignment/)

  await ctl.done('kafka-topics grow ticks 4')
  await runKcat(node.bootstrap, '-P -t ticks -p 3', 'a\nb\n')
  assert.deepEqual(await runKcat(node.bootstrap, '-C -e -q -t ticks -X isolation.level=read_committed'), ['a', 'b'])
  const { replicas, messages, settings } = await ctl.json<Record<string, unknown>>('kafka-topics show ticks')
  assert.deepEqual({ replicas, messages, settings }, { replicas: 1, messages: 2, settings: IN_MEMORY })
  const explanation = await ctl.done('topics explain ticks')
  for (const line of [/storage +memory/, /unread +delete/, /restart of the partition's broker.*engine\.memory_bytes/])
    assert.match(explanation, line)
  assert.doesNotMatch(explanation, /disk space/)
  assert.match(await ctl.done('kafka-topics delete ticks --dry-run'), /2 messages/)
  assert.match(
    JSON.stringify(await ctl.api('GET', '/kafka/export?topic=%23')),
    /"kafkaTopic":"ticks","partition":3.*"payload":"a".*"payload":"b"/,
  )
})

test('engine.memory_bytes, retention and DeleteRecords raise the log start', async (context) => {
  const node = await startKafkaNode(context, { settings: [...ADMIN, 'engine.memory_bytes=1MiB', 'engine.retention.check_interval=1s'] })
  const [wire, api] = [await WireClient.connect(context, node.kafkaPort), await ConnectorApi.login(node.process.httpPort)]
  const bytesOf = async (name: string): Promise<number> => ((await api.ask('GET', `/kafka/topics/${name}`)) as { bytes: number }).bytes
  const padded = (number: number): string => String(number).padEnd(10_000)

  const ticks = await createInMemory(wire, 'ticks', 1)
  for (let number = 0; number < 1000; number++) assert.equal(await ticks.produce(0, [padded(number)]), number)
  const first = await ticks.offsetAt(0, EARLIEST)
  assert.ok(first > 890 && first < 910, `a tenth is left, from ${first} on`)
  assert.equal((await ticks.fetch(0, first - 1)).error, offsetOutOfRange)
  const kept = Array.from({ length: 1000 - first }, (_, at) => `${first + at}:${padded(first + at)}`)
  assert.deepEqual(await ticks.readAll(0), kept)

  await ticks.alter({ 'retention.bytes': 25_000 })
  await eventually(async () => assert.deepEqual(await ticks.readAll(0), kept.slice(-3)))
  await ticks.alter({ 'retention.ms': 1 })
  await eventually(async () => assert.deepEqual([await ticks.offsetAt(0, EARLIEST), await bytesOf('ticks')], [1000, 0]))

  const timed = await createInMemory(wire, 'timed', 1)
  for (const times of [[10, 40], [30], [50, 20]])
    await timed.produce(
      0,
      times.map((timeMs) => ({ value: String(timeMs), timeMs })),
    )
  const search = (): Promise<number[]> => Promise.all([0, 35, 45, 51, NEWEST].map((timeMs) => timed.offsetAt(0, timeMs)))
  assert.deepEqual(await search(), [0, 1, 3, -1, 3])
  const before = await bytesOf('timed')
  assert.equal(await timed.deleteBefore(0, 4), 4)
  assert.deepEqual([await timed.readAll(0), await search()], [['4:20'], [4, -1, -1, -1, 4]])
  await eventually(async () => assert.ok((await bytesOf('timed')) < before / 2))

  const waiting = new TopicClient(await WireClient.connect(context, node.kafkaPort), 'timed').fetch(0, 5, 60_000)
  await api.ask('DELETE', '/kafka/topics/timed')
  assert.notEqual((await waiting).error, 0)
  assert.deepEqual(await (await createInMemory(wire, 'timed', 1)).readAll(0), [])
})

test('a stop loses the records and no offsets, a kill skips offsets, and producers and groups continue', async (context) => {
  let node = await startKafkaNode(context, { settings: ADMIN, config: 'topic = [{ filter = "#", storage = "memory" }]' })
  let ticks = await createInMemory(await WireClient.connect(context, node.kafkaPort), 'ticks', 1)
  const send = (sequence: number): Promise<number> => ticks.produce(0, [`v${sequence}`], { producer: 1, sequence })
  await runKcat(node.bootstrap, '-P -t stored', 'kept\n')
  assert.deepEqual([await send(0), await send(1), await send(1), await send(3)], [0, 1, 1, -KAFKA_ERROR.outOfOrderSequenceNumber])
  const consume = (count: number) => runKcat(node.bootstrap, `-G readers -c ${count} -q -X auto.offset.reset=earliest ticks`)
  assert.deepEqual(await consume(2), ['v0', 'v1'])

  assert.equal(await node.process.stop(), 0)
  node = await node.again()
  ticks = await topicAt(context, node, 'ticks')
  assert.deepEqual([(await ticks.fetch(0, 1)).error, (await ticks.fetch(0, 2)).error, await send(2)], [offsetOutOfRange, 0, 2])

  await node.process.kill()
  node = await node.again()
  ticks = await topicAt(context, node, 'ticks')
  const start = await ticks.offsetAt(0, LATEST)
  assert.ok(start > 3)
  assert.equal((await ticks.fetch(0, 3)).error, offsetOutOfRange)
  // A new home cannot tell a retry from a new batch.
  assert.deepEqual([await send(2), await send(2), await send(3)], [start, start, start + 1])
  const ctl = await ctlOf(node.process.httpPort)
  assert.match(await ctl.done('kafka-groups offsets readers'), /ticks +0 +2 /)
  assert.deepEqual(await consume(2), ['v2', 'v3'])
  assert.deepEqual(await runKcat(node.bootstrap, '-C -e -q -t stored'), ['kept'])
})

test('a partition reserves further offsets as it uses them, and many partitions are claimed at once', async (context) => {
  const [records, partitions] = [depth(1_200_000, 20_000_000), depth(500, 10_000)]
  const node = await startKafkaNode(context, { settings: [`kafka.partitions_max=${partitions + 1}`] })
  const wire = await WireClient.connect(context, node.kafkaPort)
  const ticks = await createInMemory(wire, 'ticks', 1)
  const batch = sentBatch(new Array(50_000).fill(''))
  for (let end = 0; end < records; end += 50_000) assert.equal((await ticks.send(0, batch)).baseOffset, end)
  const wide = await createInMemory(wire, 'wide', partitions)
  await wide.produce(partitions - 1, ['last'])
  assert.deepEqual(await runKcat(node.bootstrap, '-C -e -q -t wide'), ['last'])

  await node.process.kill()
  assert.ok((await (await topicAt(context, await node.again(), 'ticks')).produce(0, ['next'])) >= records)
})
