// SPDX-License-Identifier: Apache-2.0
// Topics as admin clients see them, on one node.

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import kafkajs, { type Admin, type Producer } from 'kafkajs'
import { connectAsync } from 'mqtt'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { PRODUCE } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { DESCRIBE_CLIENT_QUOTAS } from '../../../../src/protocol/kafka/quota/quota-services.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { CREATE_PARTITIONS, CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_RECORDS } from '../../../../src/protocol/kafka/topic/request/delete-records.ts'
import { DELETE_TOPICS } from '../../../../src/protocol/kafka/topic/request/delete-topics.ts'
import { DESCRIBE_CLUSTER, DESCRIBE_LOG_DIRS } from '../../../../src/protocol/kafka/topic/request/describe-cluster.ts'
import { DESCRIBE_CONFIGS } from '../../../../src/protocol/kafka/topic/request/describe-configs.ts'
import { DESCRIBE_PRODUCERS } from '../../../../src/protocol/kafka/topic/request/describe-producers.ts'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { LIST_TRANSACTIONS } from '../../../../src/protocol/kafka/transaction/transaction-api.ts'
import { sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { ConnectorApi, PASSWORD } from '../../connector-api.ts'
import { until } from '../../eventually.ts'
import { type KafkaNode, startKafkaNode } from '../kafka-nodes.ts'
import { WireClient } from '../wire-client.ts'

const { Kafka, ConfigResourceTypes, logLevel, Partitioners } = kafkajs
const { TOPIC, BROKER } = ConfigResourceTypes

const CONFIG = `
[[security.acl]]
permission = "deny"
action = "publish"
topics = ["secret", "read-only"]
[[security.acl]]
permission = "deny"
action = "subscribe"
topics = ["secret"]
[[security.acl]]
permission = "allow"
action = "subscribe"
topics = ["$kafka/manage/+"]
[[kafka.topic]]
name = "telemetry"
filter = "sensors/+"
`

describe('topics on one node', () => {
  const ends: (() => Promise<void> | void)[] = []
  const scope = { after: (end: () => Promise<void> | void) => void ends.unshift(end) }
  let node: KafkaNode
  let wire: WireClient
  let admin: Admin
  let producer: Producer
  let api: ConnectorApi

  before(async () => {
    node = await startKafkaNode(scope, { config: CONFIG, settings: [`admin.password=${PASSWORD}`, 'engine.retention.check_interval=1s'] })
    wire = await WireClient.connect(scope, node.kafkaPort)
    api = await ConnectorApi.login(node.process.httpPort)
    const kafka = new Kafka({ brokers: [node.bootstrap], logLevel: logLevel.NOTHING })
    admin = kafka.admin()
    producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    await Promise.all([admin.connect(), producer.connect()])
    scope.after(async () => void (await Promise.all([admin.disconnect(), producer.disconnect()])))
  })
  after(async () => {
    for (const end of ends) await end()
  })

  const send = (topic: string, count: number) =>
    producer.send({ topic, messages: Array.from({ length: count }, (_, at) => ({ key: `k${at}`, value: 'v' })) })
  const errorsOf = (answers: readonly { readonly error: number }[]): readonly number[] => answers.map(({ error }) => error)
  const settingsOf = async (type: number, name: string, ...configNames: string[]) => {
    const { resources } = await admin.describeConfigs({ includeSynonyms: true, resources: [{ type, name, configNames }] })
    return Object.fromEntries(
      resources[0]?.configEntries.map(({ configName, configValue, configSource }) => [configName, [configValue, configSource]]) ?? [],
    )
  }

  it('auto-creates a topic in every version of Metadata, if the request allows it', async () => {
    for (let version = 0; version <= METADATA.versions[1]; version++) {
      const { topics, brokers } = await wire.call(METADATA, { topics: [{ name: `auto-${version}` }] }, version)
      assert.deepEqual([topics[0]?.error, topics[0]?.partitions.map(({ leader }) => leader), brokers[0]?.port], [0, [1], node.kafkaPort])
    }
    const { topics } = await wire.call(METADATA, {
      topics: [{ name: 'unwanted' }, { name: 'a/b' }, { name: null, id: 'f'.repeat(32) }],
      allowsCreation: false,
    })
    assert.deepEqual(errorsOf(topics), [KAFKA_ERROR.unknownTopicOrPartition, KAFKA_ERROR.invalidTopic, KAFKA_ERROR.unknownTopicId])
    assert.deepEqual((await wire.call(METADATA, { topics: [] })).topics, [])
    assert.equal((await wire.call(DESCRIBE_CLUSTER, {})).controllerId, 1)
  })

  it('creates, grows and alters a topic as Kafka Connect asks for it', async () => {
    const topics = [
      { topic: 'connect-offsets', numPartitions: 25, replicationFactor: 3, configEntries: [{ name: 'cleanup.policy', value: 'compact' }] },
    ]
    assert.equal(await admin.createTopics({ topics, validateOnly: true, waitForLeaders: false }), true)
    assert.equal(await admin.createTopics({ topics }), true)
    assert.equal(await admin.createTopics({ topics }), false)
    await admin.createPartitions({ topicPartitions: [{ topic: 'connect-offsets', count: 30 }] })
    const [described] = (await admin.fetchTopicMetadata({ topics: ['connect-offsets'] })).topics
    assert.deepEqual([described?.partitions.length, described?.partitions[29]?.replicas], [30, [1]])

    const shown = () => settingsOf(TOPIC, 'connect-offsets', 'cleanup.policy', 'retention.ms')
    await wire.call(INCREMENTAL_ALTER_CONFIGS, {
      resources: [{ type: TOPIC, name: 'connect-offsets', settings: [{ name: 'retention.ms', operation: 0, value: '5' }] }],
    })
    assert.deepEqual(await shown(), { 'cleanup.policy': ['compact', 1], 'retention.ms': ['5', 1] })
    await admin.alterConfigs({
      validateOnly: false,
      resources: [{ type: TOPIC, name: 'connect-offsets', configEntries: [{ name: 'retention.ms', value: '6' }] }],
    })
    assert.deepEqual(await shown(), { 'cleanup.policy': ['delete', 5], 'retention.ms': ['6', 1] })
  })

  it('describes the broker configs and refuses to alter them', async () => {
    assert.deepEqual(await settingsOf(BROKER, '1', 'default.replication.factor', 'log.retention.check.interval.ms'), {
      'default.replication.factor': ['1', 5],
      'log.retention.check.interval.ms': ['1000', 4],
    })
    const described = await wire.call(DESCRIBE_CONFIGS, { resources: ['', '2'].map((name) => ({ type: BROKER, name })) })
    assert.deepEqual(errorsOf(described.resources), [KAFKA_ERROR.none, KAFKA_ERROR.invalidRequest])
    const altered = await wire.call(INCREMENTAL_ALTER_CONFIGS, {
      resources: [{ type: BROKER, name: '', settings: [{ name: 'num.partitions', operation: 0, value: '9' }] }],
    })
    assert.deepEqual(errorsOf(altered.resources), [KAFKA_ERROR.policyViolation])
  })

  it("describes the broker's address and the group configs", async () => {
    assert.equal((await settingsOf(BROKER, '1', 'advertised.listeners'))['advertised.listeners']?.[0], `PLAINTEXT://${node.bootstrap}`)
    const group = { type: 32, name: 'billing' }
    const { resources } = await wire.call(DESCRIBE_CONFIGS, { resources: [group] })
    assert.deepEqual(
      resources[0]?.settings.map(({ name, value }) => `${name}=${value}`),
      [
        'consumer.heartbeat.interval.ms=2000',
        'consumer.session.timeout.ms=45000',
        'share.auto.offset.reset=latest',
        'share.delivery.count.limit=5',
        'share.heartbeat.interval.ms=5000',
        'share.isolation.level=read_uncommitted',
        'share.partition.max.record.locks=2000',
        'share.record.lock.duration.ms=30000',
        'share.renew.acknowledge.enable=true',
        'share.session.timeout.ms=45000',
      ],
    )
  })

  it("sets a group's timeouts, and keeps the heartbeat interval below the session timeout", async () => {
    const [interval, timeout] = ['consumer.heartbeat.interval.ms', 'consumer.session.timeout.ms']
    const alter = async (name: string, value: string | null, validateOnly = false): Promise<number | undefined> => {
      const resources = [{ type: 32, name: 'patient', settings: [{ name, operation: value === null ? 1 : 0, value }] }]
      return (await wire.call(INCREMENTAL_ALTER_CONFIGS, { resources, validateOnly })).resources[0]?.error
    }
    const shown = async (): Promise<string | undefined> => {
      const [resource] = (await wire.call(DESCRIBE_CONFIGS, { resources: [{ type: 32, name: 'patient' }] })).resources
      return resource?.settings.flatMap(({ name, value, source }) => (name.startsWith('consumer.') ? `${value} from ${source}` : [])).join()
    }
    const { invalidConfig } = KAFKA_ERROR
    assert.deepEqual([await alter(interval, '45000'), await alter('share.heartbeat.interval.ms', '45000')], [invalidConfig, invalidConfig])
    assert.deepEqual([await alter(timeout, '45s'), await alter('consumer.other', '1')], [invalidConfig, invalidConfig])
    assert.deepEqual(
      [await alter(interval, '9000'), await alter(timeout, '9000', true), await alter(timeout, '60000')],
      [0, invalidConfig, 0],
    )
    assert.deepEqual([await alter(timeout, '50000', true), await shown()], [0, '9000 from 8,60000 from 8'])
    assert.deepEqual([await alter(timeout, null), await shown()], [0, '9000 from 8,45000 from 5'])
  })

  it('describes the idempotent producers of a partition', async () => {
    await wire.call(CREATE_TOPICS, { topics: [{ name: 'numbered', partitionCount: 2 }] })
    const records = sentBatch(['a', 'b', 'c'], { producer: 7, epoch: 2, sequence: 10 })
    await wire.call(PRODUCE, { acks: -1, timeoutMs: 60_000, topics: [{ name: 'numbered', partitions: [{ index: 0, records }] }] })
    const { topics } = await wire.call(DESCRIBE_PRODUCERS, {
      topics: ['numbered', 'secret'].map((name) => ({ name, partitions: [0, 1, 2] })),
    })
    assert.deepEqual(
      topics[0]?.partitions.map(({ error, producers }) => [
        error,
        ...producers.map(({ id, epoch, lastSequence }) => [id, epoch, lastSequence]),
      ]),
      [[0, [7, 2, 12]], [0], [KAFKA_ERROR.unknownTopicOrPartition]],
    )
    assert.equal(topics[1]?.partitions[0]?.error, KAFKA_ERROR.topicAuthorizationFailed)
  })

  it('lists connections for an operator page by page, and closes one', async () => {
    const other = await WireClient.connect(scope, node.kafkaPort)
    await other.call(METADATA, { topics: [] })
    type Page = { data: { id: string; address: string }[]; meta: { next?: string } }
    const first = (await api.ask('GET', '/kafka/connections?clientId=wire&limit=1')) as Page
    const { data } = (await api.ask('GET', `/kafka/connections?clientId=wire&after=${first.meta.next}`)) as Page
    assert.deepEqual(
      [...first.data, ...data].map(({ address }) => address),
      [wire, other].map(({ socket }) => `127.0.0.1:${socket.localPort}`),
    )
    await api.ask('DELETE', `/kafka/connections/${data[0]?.id}`)
    await other.closed
    await assert.rejects(api.ask('DELETE', '/kafka/connections/1-99999'), /no Kafka connection/)
  })

  it("refuses each topic of a request individually, with Kafka's error code", async () => {
    const at = (partition: number, ...brokers: number[]) => ({ partition, brokers })
    const cases = [
      [KAFKA_ERROR.none, { name: 'assigned', assignments: [at(1, 1), at(0, 1)] }],
      [KAFKA_ERROR.invalidRequest, { name: 'twice' }],
      [KAFKA_ERROR.invalidTopic, { name: '..' }],
      [KAFKA_ERROR.topicAlreadyExists, { name: 'telemetry', partitionCount: 0 }],
      [KAFKA_ERROR.invalidConfig, { name: 'misspelled', partitionCount: 0, settings: [{ name: 'retention', value: '1' }] }],
      [KAFKA_ERROR.invalidReplicationFactor, { name: 'nowhere', partitionCount: 0, replicationFactor: 0 }],
      [KAFKA_ERROR.invalidPartitions, { name: 'empty', partitionCount: 0 }],
      [KAFKA_ERROR.invalidRequest, { name: 'both', partitionCount: 1, assignments: [at(0, 1)] }],
      [KAFKA_ERROR.invalidReplicaAssignment, { name: 'gap', assignments: [at(0, 1), at(2, 1)] }],
      [KAFKA_ERROR.policyViolation, { name: 'huge', partitionCount: 2 ** 31 - 1 }],
    ] as const
    const { topics } = await wire.call(CREATE_TOPICS, { topics: [...cases.map(([, topic]) => topic), { name: 'twice' }] })
    assert.deepEqual(
      errorsOf(topics),
      cases.map(([error]) => error),
    )
    assert.equal(topics[0]?.partitionCount, 2)
    const grown = await wire.call(CREATE_PARTITIONS, {
      topics: ['assigned', 'missing', 'telemetry'].map((name) => ({ name, partitionCount: 2 })),
    })
    assert.deepEqual(errorsOf(grown.topics), [
      KAFKA_ERROR.invalidPartitions,
      KAFKA_ERROR.unknownTopicOrPartition,
      KAFKA_ERROR.policyViolation,
    ])
  })

  it('hides and protects topics according to ACL rules', async () => {
    const asked = { topics: [{ name: 'secret' }, { name: 'read-only' }], wantsTopicOperations: true }
    // Read, describe, describe configs.
    const reading = (1 << 3) | (1 << 8) | (1 << 10)
    const outcomes = async () => (await wire.call(METADATA, asked)).topics.flatMap(({ error, operations }) => [error, operations])
    assert.deepEqual(await outcomes(), [KAFKA_ERROR.topicAuthorizationFailed, 0, KAFKA_ERROR.unknownTopicOrPartition, reading])
    const refused = [KAFKA_ERROR.topicAuthorizationFailed, KAFKA_ERROR.topicAuthorizationFailed]
    assert.deepEqual(errorsOf((await wire.call(CREATE_TOPICS, asked)).topics), refused)
    for (const { name } of asked.topics) await api.ask('POST', '/kafka/topics', { name })

    assert.deepEqual(await outcomes(), [KAFKA_ERROR.topicAuthorizationFailed, 0, KAFKA_ERROR.none, reading])
    assert.deepEqual(
      (await admin.listTopics()).filter((name) => name === 'secret' || name === 'read-only'),
      ['read-only'],
    )
    assert.deepEqual(errorsOf((await wire.call(DELETE_TOPICS, asked)).topics), refused)
    const resources = asked.topics.map(({ name }) => ({ type: TOPIC, name, settings: [] }))
    assert.deepEqual(errorsOf((await wire.call(INCREMENTAL_ALTER_CONFIGS, { resources })).resources), refused)
    assert.deepEqual(errorsOf((await wire.call(DESCRIBE_CONFIGS, { resources })).resources), [KAFKA_ERROR.topicAuthorizationFailed, 0])
    const trimmed = await wire.call(DELETE_RECORDS, { topics: [{ name: 'read-only', partitions: [{ index: 0, offset: 0 }] }] })
    assert.equal(trimmed.topics[0]?.partitions[0]?.error, KAFKA_ERROR.topicAuthorizationFailed)
  })

  it('deletes records up to an offset', async () => {
    await send('trimmed', 10)
    const trim = async (offset: number, name = 'trimmed') => {
      const { topics } = await wire.call(DELETE_RECORDS, { topics: [{ name, partitions: [{ index: 0, offset }] }] })
      return [topics[0]?.partitions[0]?.error, topics[0]?.partitions[0]?.firstOffset]
    }
    assert.deepEqual(await trim(7), [0, 7])
    assert.deepEqual(await trim(3), [0, 7])
    assert.deepEqual(await trim(11), [KAFKA_ERROR.offsetOutOfRange, -1])
    assert.deepEqual(await admin.fetchTopicOffsets('trimmed'), [{ partition: 0, offset: '10', high: '10', low: '7' }])
    assert.deepEqual(await trim(-1), [0, 10])
    assert.deepEqual(await trim(0, 'telemetry'), [KAFKA_ERROR.policyViolation, -1])
  })

  it('expires messages by retention.ms, except in a compacted topic', async () => {
    const topic = (policy: string) => ({
      topic: policy,
      configEntries: [
        { name: 'retention.ms', value: '1' },
        { name: 'cleanup.policy', value: policy },
      ],
    })
    await admin.createTopics({ topics: [topic('compact'), topic('delete')] })
    await send('compact', 3)
    await send('delete', 3)
    await until(async () => (await admin.fetchTopicOffsets('delete'))[0]?.low === '3')
    assert.equal((await admin.fetchTopicOffsets('compact'))[0]?.low, '0')
  })

  it('tells tools that there are no quotas and no transactions', async () => {
    const { error, quotas } = await wire.call(DESCRIBE_CLIENT_QUOTAS, { components: [{ entityType: 'user', matchType: 2, match: null }] })
    const listed = await wire.call(LIST_TRANSACTIONS, { states: ['Ongoing'], producerIds: [] })
    assert.deepEqual([error, quotas, listed.error, listed.transactions], [0, [], 0, []])
  })

  it('removes the logs of a deleted topic, and recreates it empty', async () => {
    await send('short-lived', 5)
    const { directories } = await wire.call(DESCRIBE_LOG_DIRS, { topics: [{ name: 'short-lived', partitions: [0] }] })
    assert.ok((directories[0]?.topics[0]?.partitions[0]?.bytes ?? 0) > 0)
    const { id = '' } = (await wire.call(METADATA, { topics: [{ name: 'short-lived' }] })).topics[0] ?? {}
    const { topics } = await wire.call(DELETE_TOPICS, { topics: [{ id }, { name: 'never-there' }] })
    assert.deepEqual([topics[0]?.name, errorsOf(topics)], ['short-lived', [0, KAFKA_ERROR.unknownTopicOrPartition]])
    const hasLog = async () => JSON.stringify(await api.ask('GET', '/logs')).includes('short-lived')
    await until(async () => !(await hasLog()))
    await admin.createTopics({ topics: [{ topic: 'short-lived' }] })
    assert.equal((await send('short-lived', 1))[0]?.baseOffset, '0')
  })

  it('stores QoS 0 messages for a view, even one added by a reload, and reports a view that a topic shadows', async (context) => {
    await admin.createTopics({ topics: [{ topic: 'taken' }] })
    const views = [
      ['alarms', 'alarms/#'],
      ['taken', 'other/#'],
    ].map(([name, filter]) => `[[kafka.topic]]\nname = "${name}"\nfilter = "${filter}"\n`)
    await node.process.reload(CONFIG + views.join(''))
    await node.process.untilWritten("the Kafka view 'taken' has no effect")
    const device = await connectAsync(`mqtt://127.0.0.1:${node.process.port}`)
    context.after(() => device.endAsync(true))
    for (const [view, topic] of [
      ['telemetry', 'sensors/a'],
      ['alarms', 'alarms/a'],
    ] as const) {
      await device.publishAsync(topic, 'on', { qos: 0 })
      await until(async () => (await admin.fetchTopicOffsets(view)).some(({ high, low }) => high !== low))
    }
  })
})
