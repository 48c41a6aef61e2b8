// SPDX-License-Identifier: Apache-2.0
// Administration of topics and the cluster.
import { isFailure, type Side } from './pair.ts'
import { request, type Scripts, UNKNOWN_ID, without } from './raw-requests.ts'

const WITHOUT_ADDRESSES = { view: without('port', 'clusterId', 'topicId') }

export const TOPIC_SCRIPTS: Scripts = {
  async 'creating topics'(pair) {
    await pair.createTopic('create.a_b', 2)
    const topics = [
      { name: 'create.a_b' },
      { name: 'create_a.b' },
      { name: 'create-defaults' },
      { name: 'create-none', partitions: 0 },
      { name: 'create-negative', partitions: -2 },
      { name: 'create-millions', partitions: 10_000_000 },
      { name: 'create-no-replica', replicas: 0 },
      { name: 'create-negative-replicas', replicas: -2 },
      { name: 'create-unknown-config', configs: { colour: 'red' } },
      { name: 'create-null-config', configs: { 'retention.ms': null } },
      { name: 'create-bad-config', partitions: 0, configs: { 'retention.ms': 'long' } },
      ...['.', '..', 'create a', 'create/a', 'créer', 'c'.repeat(249), 'c'.repeat(250), '__create', '__cluster_metadata'].map((name) => ({
        name,
      })),
    ]
    for (const validateOnly of [true, false]) for (const topic of topics) await pair.step('createTopics', { topics: [topic], validateOnly })
    await pair.eventually('listTopics', { prefix: 'create' })

    const create = (topics: readonly object[], version = 7) => {
      const defaults = { numPartitions: -1, replicationFactor: -1 }
      const body = { timeoutMs: 10_000, topics: topics.map((topic) => ({ ...defaults, ...topic })) }
      return pair.step('request', request('CREATE_TOPICS', version, body), { view: without('topicId', 'configs') })
    }
    const assigned = (...replicas: readonly number[][]) => replicas.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds }))
    await create([])
    await create([{ name: '' }])
    await create([{ name: 'raw-twice' }, { name: 'raw-twice' }])
    await create([{ name: 'raw-old' }], 2)
    await create([{ name: 'raw-assigned', assignments: assigned([1], [1]) }])
    await create([{ name: 'raw-both', numPartitions: 1, assignments: assigned([1]) }])
    await create([{ name: 'raw-empty', assignments: assigned([]) }])
    await create([{ name: 'raw-repeated', assignments: assigned([1, 1]) }])
    await create([{ name: 'raw-gap', assignments: [{ partitionIndex: 1, brokerIds: [1] }] }])
    await create([{ name: 'raw-config-twice', configs: ['1000', '2000'].map((value) => ({ name: 'retention.ms', value })) }])
  },

  async 'deleting topics'(pair) {
    for (const name of ['delete-a', 'delete-b', 'delete-c']) await pair.createTopic(name, 1, { 'retention.ms': 123_456_789_000 })
    await pair.step('open', { client: 'delete', kind: 'producer' })
    await pair.step('send', { client: 'delete', records: [{ topic: 'delete-a', value: 'old' }] })
    await pair.step('close', { client: 'delete' })
    await pair.step('deleteTopics', { names: ['delete-a', 'delete-unknown', 'delete bad'] })
    await pair.eventually<Record<string, unknown>>(
      'describeTopics',
      { names: ['delete-a'] },
      { until: (topics) => isFailure(topics['delete-a']) },
    )
    await pair.step('deleteTopics', { names: ['delete-a'] })
    await pair.createTopic('delete-a', 2)
    await pair.step('read', { partition: 'delete-a-0' })
    await pair.step('describeConfigs', { name: 'delete-a', keys: ['retention.ms'] })

    const ids = await pair.both<string>('topicId', { name: 'delete-b' })
    const remove = (topics: (side: Side) => readonly object[]) =>
      pair.step('request', (side) => request('DELETE_TOPICS', 6, { timeoutMs: 10_000, topics: topics(side) }), WITHOUT_ADDRESSES)
    await remove(() => [{ name: null, topicId: UNKNOWN_ID }])
    await remove(() => [{ name: null }])
    await remove(() => [{ name: 'delete-c' }, { name: 'delete-c' }])
    await remove((side) => [{ name: 'delete-b', topicId: ids[side] }])
    await remove((side) => [{ name: null, topicId: ids[side] }])
    await pair.step('request', request('DELETE_TOPICS', 1, { timeoutMs: 10_000, topicNames: ['delete-unknown'] }))
    await pair.eventually('listTopics', { prefix: 'delete-' })
  },

  async 'adding partitions'(pair) {
    await pair.createTopic('grow', 2)
    for (const count of [-1, 0, 1, 2, 3, 10_000_000]) await pair.step('createPartitions', { topic: 'grow', count, validateOnly: true })
    for (const count of [1, 2, 4]) await pair.step('createPartitions', { topic: 'grow', count })
    await pair.step('createPartitions', { topic: 'grow-unknown', count: 2 })
    await pair.untilServed('grow', 4)
    const grow = (...topics: readonly object[]) => pair.step('request', request('CREATE_PARTITIONS', 3, { timeoutMs: 10_000, topics }))
    for (const replicas of [[[1], [1]], [[1, 1]], [[]], [[1]]])
      await grow({ name: 'grow', count: 5, assignments: replicas.map((brokerIds) => ({ brokerIds })) })
    await grow({ name: 'grow', count: 6, assignments: null }, { name: 'grow', count: 7, assignments: null })
    await pair.untilServed('grow', 5)
    await pair.step('read', { partition: 'grow-4' })
  },

  async 'describing topics'(pair) {
    await pair.createTopic('describe-a', 3)
    await pair.createTopic('describe-b', 2)
    await pair.step('describeTopics', { names: ['describe-a', 'describe-b', 'describe-unknown', 'describe bad'], operations: true })
    await pair.step('describeTopics', { names: ['describe-a', 'describe-b'], pageSize: 2 })
    const topics = ['describe-b', 'describe-a', 'describe-unknown'].map((name) => ({ name }))
    const cursors = [null, { topicName: 'describe-a', partitionIndex: 2 }, { topicName: 'describe-b', partitionIndex: 9 }]
    for (const cursor of [...cursors, { topicName: 'other' }, { topicName: 'describe-a', partitionIndex: -1 }])
      for (const responsePartitionLimit of [3, 100])
        await pair.step('request', request('DESCRIBE_TOPIC_PARTITIONS', 0, { topics, cursor, responsePartitionLimit }), WITHOUT_ADDRESSES)

    const ids = await pair.both<string>('topicId', { name: 'describe-b' })
    const metadata = (version: number, topics: (side: Side) => readonly object[], fields: object = { allowAutoTopicCreation: false }) =>
      pair.step('request', (side) => request('METADATA', version, { topics: topics(side), ...fields }), WITHOUT_ADDRESSES)
    for (const name of ['describe-b', 'describe-unknown', 'describe bad', ''])
      for (const version of [4, 12]) await metadata(version, () => [{ name }])
    await metadata(12, () => [])
    await metadata(12, () => [{ name: 'describe-b' }, { name: 'describe-b' }])
    await metadata(12, (side) => [{ name: null, topicId: ids[side] }])
    await metadata(12, () => [{ name: null, topicId: UNKNOWN_ID }])
    await metadata(10, () => [{ name: 'describe-b' }], { includeTopicAuthorizedOperations: true })
    await metadata(12, () => [{ name: 'describe bad' }], {})
    await pair.both('request', request('METADATA', 12, { topics: [{ name: 'describe-on-first-use' }] }))
    await pair.untilServed('describe-on-first-use', 1)
  },

  async 'the cluster'(pair) {
    await pair.createTopic('cluster', 2)
    await pair.step('open', { client: 'cluster', kind: 'producer' })
    await pair.step('send', { client: 'cluster', records: [{ topic: 'cluster', partition: 0, value: 100 }] })
    await pair.step('close', { client: 'cluster' })
    // ClusterAction authorizes the requests between Kafka's brokers, which RobustMQ lacks.
    await pair.step<{ operations: readonly string[] }>(
      'describeCluster',
      {},
      {
        view: (cluster) => ({ ...cluster, operations: cluster.operations.filter((operation) => operation !== 'CLUSTER_ACTION') }),
      },
    )
    await pair.eventually('describeLogDirs', { topic: 'cluster' })
    for (const endpointType of [1, 2, 9]) await pair.step('request', request('DESCRIBE_CLUSTER', 1, { endpointType }), WITHOUT_ADDRESSES)
    await pair.step('request', request('DESCRIBE_CLUSTER', 2, { includeFencedBrokers: true }), WITHOUT_ADDRESSES)
    for (const [topic, partition] of [
      ['cluster', 0],
      ['cluster', 9],
      ['cluster-unknown', 0],
    ] as const) {
      for (const electionType of [0, 1])
        await pair.step('request', request('ELECT_LEADERS', 2, { electionType, topicPartitions: [{ topic, partitions: [partition] }] }))
      for (const replicas of [[1], [7], [], [1, 1], null]) {
        const topics = [{ name: topic, partitions: [{ partitionIndex: partition, replicas }] }]
        await pair.step('request', request('ALTER_PARTITION_REASSIGNMENTS', 0, { topics }))
      }
      await pair.eventually(
        'request',
        request('LIST_PARTITION_REASSIGNMENTS', 0, { topics: [{ name: topic, partitionIndexes: [partition] }] }),
      )
    }
  },
}
