// SPDX-License-Identifier: Apache-2.0
// Changes of topics that several nodes make at the same moment.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { Refusal } from '../../../../../src/protocol/kafka/topic/refusal.ts'
import { deleteRecordsService } from '../../../../../src/protocol/kafka/topic/request/delete-records.ts'
import { FakeCaller } from '../record/fake-logs.ts'
import { configOf, topicNodes } from './topic-nodes.ts'

const errorOf = (outcome: unknown): number => (outcome instanceof Refusal ? outcome.error : KAFKA_ERROR.none)
const set = (name: string, value: string) => [{ name, operation: 'set', value }] as const

describe('changes of topics', () => {
  it('make one topic of two creations with the same name', async () => {
    const { one, other } = await topicNodes()
    const outcomes = await Promise.all([one, other].map(({ changes }) => changes.create({ name: 'orders' })))
    assert.deepEqual(outcomes.map(errorOf).sort(), [KAFKA_ERROR.none, KAFKA_ERROR.topicAlreadyExists])
    const created = outcomes.find((outcome) => !(outcome instanceof Refusal))
    assert.deepEqual([one.table.entries.get('orders'), other.table.entries.get('orders')], [created, created])
  })

  it('count each model against its own limit, and notice similar names, within one commit and across nodes', async () => {
    const { one, other } = await topicNodes(configOf('kafka.partitions_max=2', 'kafka.shared_partitions_max=10'))
    const create = (name: string, partitionCount: number, model = 'shared', { changes } = one) =>
      changes.create({ name, partitionCount, settings: set('robustmq.model', model) })
    const { none, invalidTopic, policyViolation } = KAFKA_ERROR
    const first = [create('own', 2, 'independent'), create('a.b', 6), create('a_b', 1), create('large', 5)]
    assert.deepEqual((await Promise.all(first)).map(errorOf), [none, none, invalidTopic, policyViolation])
    assert.equal(errorOf(await other.changes.grow('a.b', 11)), policyViolation)
    const second = [create('c', 1, 'shared', other), other.changes.remove('a.b'), create('a_b', 9, 'shared', other)]
    assert.deepEqual((await Promise.all(second)).map(errorOf), [none, none, none])
    assert.deepEqual([errorOf(await create('a.b', 1)), errorOf(await create('d', 1))], [invalidTopic, policyViolation])
  })

  it('give each new replication factor a revision, except for shared partitions', async () => {
    const { one, other } = await topicNodes()
    await one.changes.create({ name: 'orders', replicationFactor: 1 })
    await one.changes.alter('orders', [], { factor: 5 })
    await other.changes.alter('orders', [], { factor: 2 })
    const { replicas, factorRevision } = other.table.entries.get('orders') ?? {}
    assert.deepEqual([replicas, factorRevision], [3, 2])
    await one.changes.create({ name: 'fixed', settings: set('robustmq.model', 'shared') })
    assert.equal(errorOf(await one.changes.alter('fixed', [], { factor: 5 })), KAFKA_ERROR.invalidReplicationFactor)
  })

  it('refuse the configs that would be ignored, if they are strict', async () => {
    const { changes } = (await topicNodes(configOf('kafka.strict_topic_configs=true'))).one
    await changes.create({ name: 'orders' })
    const alter = async (pair: string, factor?: number) =>
      errorOf(await changes.alter('orders', set(...(pair.split('=') as [string, string])), { factor }))
    for (const pair of ['min.insync.replicas=3', 'compression.type=zstd', 'remote.storage.enable=true'])
      assert.equal(await alter(pair), KAFKA_ERROR.invalidConfig, pair)
    for (const pair of ['min.insync.replicas=2', 'compression.type=producer', 'flush.ms=1', 'message.timestamp.after.max.ms=5'])
      assert.equal(await alter(pair), KAFKA_ERROR.none, pair)
    assert.equal(await alter('min.insync.replicas=3', 5), KAFKA_ERROR.none)
  })

  it('refuse a guarantee that would not hold, also if the replication factor falls below it', async () => {
    const { changes, table } = (await topicNodes()).one
    const { none, invalidConfig } = KAFKA_ERROR
    const create = async (name: string, value: string) => errorOf(await changes.create({ name: 'orders', settings: set(name, value) }))
    assert.deepEqual(
      [await create('min.insync.replicas', '3'), await create('remote.storage.enable', 'true')],
      [invalidConfig, invalidConfig],
    )
    assert.equal(await create('min.insync.replicas', '2'), none)
    assert.equal(errorOf(await changes.alter('orders', [], { factor: 1 })), invalidConfig)
    assert.equal(errorOf(await changes.alter('orders', set('compression.type', 'zstd'))), none)

    const stored = { 'min.insync.replicas': '3' }
    await table.change('old', () => ({ id: '1'.repeat(32), partitionCount: 1, settings: stored }))
    assert.equal(errorOf(await changes.alter('old', set('retention.ms', '5'))), none, 'an earlier release has stored the value')
  })

  it('keep the model when all settings are replaced', async () => {
    const { changes, table } = (await topicNodes(configOf('kafka.default_model=shared'))).one
    await changes.create({ name: 'orders' })
    await changes.alter('orders', set('retention.ms', '5'), { replacesAll: true })
    const { shared, settings } = table.entries.get('orders') ?? {}
    assert.deepEqual(
      [shared, settings],
      [
        { set: '3', logs: 4 },
        { 'retention.ms': '5', 'robustmq.model': 'shared' },
      ],
    )
  })

  it('never make an external topic compacted', async () => {
    const { changes } = (await topicNodes()).one
    const outcomes = [
      await changes.create({ name: 'external', settings: set('cleanup.policy', 'compact') }),
      await changes.create({ name: 'external' }),
      await changes.alter('external', set('cleanup.policy', 'delete,compact')),
    ]
    assert.deepEqual(outcomes.map(errorOf), [KAFKA_ERROR.invalidConfig, KAFKA_ERROR.none, KAFKA_ERROR.invalidConfig])
  })

  it('lose nothing when nodes alter and grow a topic at once', async () => {
    const { one, other } = await topicNodes()
    await one.changes.create({ name: 'orders' })
    await Promise.all([
      one.changes.alter('orders', set('retention.ms', '1000')),
      other.changes.alter('orders', set('cleanup.policy', 'compact')),
      other.changes.grow('orders', 5),
      one.changes.alter('orders', set('retention.bytes', '7')),
    ])
    await one.table.upToDate()
    const { partitionCount, settings } = one.table.entries.get('orders') ?? {}
    assert.deepEqual([partitionCount, settings], [5, { 'retention.ms': '1000', 'cleanup.policy': 'compact', 'retention.bytes': '7' }])
  })

  it('enforce the partition limit exactly when several nodes create topics', async () => {
    const { one, other } = await topicNodes(configOf('kafka.partitions_max=300'))
    const creations = Array.from({ length: 200 }, (_, at) => (at % 2 ? one : other).changes.create({ name: `t${at}`, partitionCount: 2 }))
    const errors = (await Promise.all(creations)).map(errorOf)
    assert.equal(errors.filter((error) => error === KAFKA_ERROR.none).length, 150)
    assert.equal(errors.filter((error) => error === KAFKA_ERROR.policyViolation).length, 50)
    assert.equal(errorOf(await one.changes.grow('t0', 3)), KAFKA_ERROR.policyViolation)
    await other.changes.remove('t1')
    assert.equal(errorOf(await one.changes.grow('t0', 4)), KAFKA_ERROR.none)
  })

  it('give a recreated topic a new id, and delete by id only the matching topic', async () => {
    const { one, other } = await topicNodes()
    await one.changes.create({ name: 'orders' })
    const first = one.table.entries.get('orders')?.id
    await other.changes.remove('orders')
    await other.changes.create({ name: 'orders' })
    assert.equal(errorOf(await one.changes.remove('orders', first)), KAFKA_ERROR.unknownTopicId)
    assert.ok(one.table.entries.has('orders'))
  })

  it('round an even number of replicas up, to five at most', async () => {
    const { one } = await topicNodes()
    for (const replicationFactor of [1, 2, 3, 4, 9]) await one.changes.create({ name: `r${replicationFactor}`, replicationFactor })
    assert.deepEqual(
      [...one.table.entries.values()].map(({ replicas }) => replicas),
      [1, 3, 3, 5, 5],
    )
  })

  it('leave views alone, and refuse names that Kafka could not tell apart', async () => {
    const { changes } = (await topicNodes()).one
    assert.equal(errorOf(await changes.create({ name: 'a-view' })), KAFKA_ERROR.topicAlreadyExists)
    assert.equal(errorOf(await changes.remove('a-view')), KAFKA_ERROR.policyViolation)
    await changes.create({ name: 'a.b' })
    assert.equal(errorOf(await changes.create({ name: 'a_b' })), KAFKA_ERROR.invalidTopic)
    assert.equal(errorOf(await changes.create({ name: 'a-b' })), KAFKA_ERROR.none)
  })
})

it('DeleteRecords is replicated although this replica has already purged the records', async () => {
  const trims: number[] = []
  const topic = { name: 'orders', id: '1'.repeat(32), partitionCount: 1, settings: {} }
  const topics = { upToDate: async () => {}, byName: () => topic, logOf: () => 7 }
  const partitions = {
    catchUp: async () => {},
    offsetsOf: () => ({ first: 1000, stableEnd: 2000, end: 2000 }),
    trim: async (_log: number, position: number) => void trims.push(position),
  }
  const service = deleteRecordsService({ topics, context: { partitions, config: () => configOf() } } as never)
  const request = { topics: [{ name: 'orders', partitions: [{ index: 0, offset: 800 }] }], timeoutMs: 1000 }
  await service.answer(request as never, new FakeCaller().call(2))
  assert.deepEqual(trims, [800])
})
