// SPDX-License-Identifier: Apache-2.0
// Reassignment, leader election and the describe requests, through the only Kafka broker of a cluster with four engines.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { FETCH } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { CREATE_DELEGATION_TOKEN } from '../../../../src/protocol/kafka/security/delegation-tokens.ts'
import { DESCRIBE_QUORUM } from '../../../../src/protocol/kafka/topic/request/describe-quorum.ts'
import { DESCRIBE_TOPIC_PARTITIONS } from '../../../../src/protocol/kafka/topic/request/describe-topic-partitions.ts'
import { ELECT_LEADERS } from '../../../../src/protocol/kafka/topic/request/elect-leaders.ts'
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../../src/protocol/kafka/topic/request/reassignments.ts'
import { eventually } from '../../eventually.ts'
import { MetaCluster } from '../../meta-cluster.ts'
import { freePort } from '../../server-process.ts'
import { runKcat } from '../kcat.ts'
import { WireClient } from '../wire-client.ts'

const { Kafka, logLevel } = kafkajs

test('partitions are described and moved with Kafka requests', async (context) => {
  const port = await freePort()
  const bootstrap = `127.0.0.1:${port}`
  const cluster = await MetaCluster.startLayout(
    context,
    { founders: ['meta,broker,engine', 'meta,engine', 'meta,engine', 'meta,engine'] },
    { settings: ['engine.stripes=1', 'kafka.cluster_admins=ANONYMOUS'], settingsOf: (node) => (node === 1 ? [`kafka.port=${port}`] : []) },
  )
  const wire = await WireClient.connect(context, port)
  const admin = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING }).admin()
  await admin.connect()
  context.after(() => admin.disconnect())
  await admin.createTopics({
    topics: [
      { topic: 'orders', numPartitions: 3, replicationFactor: 3 },
      { topic: 'single', numPartitions: 1, replicationFactor: 1 },
    ],
  })
  const produce = (value: string) => runKcat(bootstrap, '-P -t orders -p 0 -X enable.idempotence=true', `${value}\n`)
  const move = (topic: string, replicas: number[]) =>
    admin.alterPartitionReassignments({ topics: [{ topic, partitionAssignment: [{ partition: 0, replicas }] }] })
  const alter = async (replicas: number[] | null, index = 0) =>
    (await wire.call(ALTER_PARTITION_REASSIGNMENTS, { topics: [{ name: 'orders', partitions: [{ index, replicas }] }] })).topics[0]
      ?.partitions[0]?.error
  const elect = async (type = 0) =>
    (await wire.call(ELECT_LEADERS, { type, topics: [{ name: 'orders', partitions: [0] }] })).topics[0]?.partitions[0]?.error
  const untilOn = (name: string, replicas: number[]) =>
    eventually(async () => {
      assert.deepEqual((await admin.listPartitionReassignments({})).topics, [])
      assert.deepEqual((await wire.call(DESCRIBE_TOPIC_PARTITIONS, { topics: [{ name }] })).topics[0]?.partitions[0]?.replicas, replicas)
    })
  await produce('a')

  await context.test('DescribeTopicPartitions pages through the topics', async () => {
    const page = async (names: string[], cursor: { name: string; index: number } | null) => {
      const response = await wire.call(DESCRIBE_TOPIC_PARTITIONS, { topics: names.map((name) => ({ name })), partitionsMax: 2, cursor })
      return [
        ...response.topics.map(({ name, error, partitions }) => `${name} ${error} [${partitions.map(({ index }) => index)}]`),
        response.cursor,
      ]
    }
    assert.deepEqual(await page(['single', 'orders', 'absent'], null), ['absent 3 []', 'orders 0 [0,1]', { name: 'orders', index: 2 }])
    assert.deepEqual(await page([], { name: 'orders', index: 2 }), ['orders 0 [2]', 'single 0 [0]', null])
    assert.deepEqual(await page([], { name: 'orders', index: 1 }), ['orders 0 [1,2]', { name: 'single', index: 0 }])
    assert.deepEqual(await page(['single'], { name: 'orders', index: 0 }), ['single 42 []', null])
  })

  await context.test('mistakes and unsupported requests get their errors', async () => {
    for (const replicas of [[], [1, 1, 2], [1, 2, 9]]) assert.equal(await alter(replicas), KAFKA_ERROR.invalidReplicaAssignment)
    assert.equal(await alter([1, 2]), KAFKA_ERROR.invalidReplicationFactor)
    assert.equal(await alter([1, 2, 3], 3), KAFKA_ERROR.unknownTopicOrPartition)
    assert.equal(await alter(null), KAFKA_ERROR.noReassignmentInProgress)
    assert.equal(await elect(1), KAFKA_ERROR.electionNotNeeded)
    assert.equal(await elect(2), KAFKA_ERROR.invalidRequest)
    assert.equal(
      (await wire.call(CREATE_DELEGATION_TOKEN, { renewers: [], lifetimeMs: -1 })).error,
      KAFKA_ERROR.delegationTokenAuthDisabled,
    )
  })

  await context.test('a fetch session continues while its partition moves off the broker', async () => {
    const limits = { waitMsMax: 30_000, bytesMin: 1, bytesMax: 1 << 20 }
    const partitions = [1, 0, 0].map((offset, index) => ({ index, offset, bytesMax: 1 << 20 }))
    const { session } = await wire.call(FETCH, { ...limits, waitMsMax: 0, sessionEpoch: 0, topics: [{ name: 'orders', partitions }] }, 12)
    await move('orders', [4, 2, 3])
    await move('single', [3])
    await untilOn('orders', [4, 2, 3])
    await untilOn('single', [3])
    const [{ topics }] = await Promise.all([wire.call(FETCH, { ...limits, session, sessionEpoch: 1, topics: [] }, 12), produce('b')])
    assert.deepEqual(
      topics[0]?.partitions.map(({ index, highWatermark, records }) => [index, highWatermark, records?.readBigInt64BE(0)]),
      [[0, 2, 1n]],
    )
  })

  await context.test('ElectLeaders transfers leadership to the first replica', async () => {
    await eventually(async () => assert.equal(await elect(), KAFKA_ERROR.electionNotNeeded))
    await move('orders', [2, 4, 3])
    await eventually(async () => assert.equal(await elect(), KAFKA_ERROR.none))
    await eventually(async () => assert.equal(await elect(), KAFKA_ERROR.electionNotNeeded))
  })

  await context.test('a move to a stopped node stays listed until it is cancelled', async () => {
    await move('orders', [2, 1, 3])
    await untilOn('orders', [2, 1, 3])
    await cluster.process(4).stop()
    await eventually(() => assert.doesNotReject(move('orders', [4, 2, 1])))
    assert.deepEqual((await admin.listPartitionReassignments({})).topics, [
      { name: 'orders', partitions: [{ partition: 0, replicas: [4, 2, 1, 3], addingReplicas: [4], removingReplicas: [3] }] },
    ])
    assert.equal(await elect(), KAFKA_ERROR.preferredLeaderNotAvailable)
    await produce('c')
    assert.equal(await alter(null), KAFKA_ERROR.none)
    await untilOn('orders', [2, 1, 3])
    assert.deepEqual(await runKcat(bootstrap, '-C -t orders -p 0 -e -q'), ['a', 'b', 'c'])
  })

  await context.test('cancelling a move restores the replication factor', async () => {
    await move('single', [3, 4, 1])
    assert.deepEqual((await admin.listPartitionReassignments({})).topics[0]?.partitions[0]?.addingReplicas, [4, 1])
    await wire.call(ALTER_PARTITION_REASSIGNMENTS, { topics: [{ name: 'single', partitions: [{ index: 0, replicas: null }] }] })
    await untilOn('single', [3])
  })

  await context.test('DescribeQuorum shows the root group, without an offset for the stopped node', () =>
    eventually(async () => {
      const { topics } = await wire.call(DESCRIBE_QUORUM, { topics: [{ name: '__cluster_metadata', partitions: [{ index: 0 }] }] })
      const { leader, leaderEpoch, highWatermark, voters } = topics[0]?.partitions[0] ?? assert.fail('no partition')
      const [root] = await cluster.status(1)
      assert.deepEqual([leader, leaderEpoch, highWatermark], [root?.leader, root?.term, root?.commit])
      assert.deepEqual(
        voters,
        [1, 2, 3, 4].map((nodeId) => ({ nodeId, endOffset: nodeId === 4 ? -1 : highWatermark, lastFetchMs: -1, lastCaughtUpMs: -1 })),
      )
    }),
  )
})
