// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { OutgoingRecord } from '#contract/client/kafka-gateway'
import { createKafkaGateway } from '../../../../../src/protocol/kafka/client/gateway.ts'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { PRODUCE } from '../../../../../src/protocol/kafka/produce/produce-api.ts'
import { partitionOfKey } from '../../../../../src/protocol/kafka/record/key-partition.ts'
import { messagesIn } from '../record/sent-batch.ts'
import { REMOTE, ScriptedCluster } from './scripted-cluster.ts'

const RECORDS = Array.from(
  { length: 20 },
  (_, number): OutgoingRecord => ({
    topic: 't',
    key: Buffer.from(`k${number % 7}`),
    value: Buffer.from(`${number}`),
    headers: [],
    timeMs: 1,
  }),
)
const EXPECTED_LOGS = [0, 1].map((index) => RECORDS.filter(({ key }) => partitionOfKey(key, 2) === index).map(({ value }) => String(value)))

function setUp(error: number = KAFKA_ERROR.none) {
  const cluster = new ScriptedCluster()
  cluster.leaders = [1, 2]
  const logs: (string | null)[][] = [[], []]
  cluster.on(PRODUCE, ({ acks, topics }, { broker }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ index, records }) => {
        assert.equal(acks, -1)
        if (cluster.leaders[index] !== broker) return { index, error: KAFKA_ERROR.notLeaderOrFollower }
        logs[index]?.push(...messagesIn(records).map(({ value }) => value))
        return { index, error }
      }),
    })),
  }))
  return { cluster, logs, remote: createKafkaGateway(cluster.ports).open(REMOTE) }
}

test('records go to the partition of their key, in order', async () => {
  for (const codec of ['none', 'gzip'] as const) {
    const { logs, remote } = setUp()
    assert.equal(await remote.produce(RECORDS, codec), undefined)
    assert.deepEqual(logs, EXPECTED_LOGS)
  }
})

test('only the records whose leader has moved are sent again', async () => {
  const { cluster, logs, remote } = setUp()
  await remote.produce(RECORDS, 'none')
  cluster.leaders = [1, 1]
  assert.equal(await cluster.settle(remote.produce(RECORDS, 'none')), undefined)
  assert.deepEqual(
    logs,
    EXPECTED_LOGS.map((log) => [...log, ...log]),
  )
})

test('a failure says whether a record, a topic, the settings or an outage has caused it', async () => {
  for (const [error, kind] of [
    [KAFKA_ERROR.messageTooLarge, 'record'],
    [KAFKA_ERROR.topicAuthorizationFailed, 'topic'],
    [KAFKA_ERROR.unknownTopicOrPartition, 'unknown-topic'],
    [KAFKA_ERROR.clusterAuthorizationFailed, 'blocked'],
    [KAFKA_ERROR.notEnoughReplicas, 'retry'],
    [KAFKA_ERROR.notLeaderOrFollower, 'retry'],
    [KAFKA_ERROR.unknownServerError, 'unexplained'],
  ] as const) {
    const { cluster, remote } = setUp(error)
    assert.equal((await cluster.settle(remote.produce(RECORDS, 'none')))?.kind, kind, `error ${error}`)
  }
})
