// SPDX-License-Identifier: Apache-2.0
// The Kafka state that an earlier release stores and the current one must read, including MQTT messages through views.
import assert from 'node:assert/strict'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { OFFSET_COMMIT } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { ALTER_CLIENT_QUOTAS, DESCRIBE_CLIENT_QUOTAS } from '../../../src/protocol/kafka/quota/quota-services.ts'
import { CREATE_ACLS, DESCRIBE_ACLS } from '../../../src/protocol/kafka/security/acl-api.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { eventually } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { WireProducer } from '../kafka/wire-producer.ts'
import { ACK, WireShareConsumer } from '../kafka/wire-share-consumer.ts'
import type { TestScope } from '../server-process.ts'
import { BACKLOG_COUNT, type StoredState } from './stored-states.ts'

const STORAGES = ['segment', 'rocksdb']

/** Tables of a configuration file: a view for each type of storage that topics share. */
export const VIEW_TABLES = STORAGES.map((storage) => `\n[[kafka.topic]]\nname = "${storage}"\nfilter = "${storage}/shared/backlog"\n`).join(
  '',
)

/** `port` is the Kafka port. */
export async function readViews(port: number): Promise<void> {
  for (const storage of STORAGES) {
    const lines = await runKcat(`127.0.0.1:${port}`, `-C -e -q -t ${storage} -f %k,%h\n`)
    const wanted = Array.from({ length: BACKLOG_COUNT }, (_, at) => `${storage}/shared/backlog,at=${at}`)
    assert.deepEqual(
      lines.map((line) => line.split(',', 2).join()),
      wanted,
    )
  }
}

/** Written and read through the port for Kafka clients. */
export const kafkaStates = (context: TestScope): readonly StoredState[] => [partitionWithGroup(context), idempotentProducer(context)]

export const kafkaStatesOfFormat7 = (context: TestScope): readonly StoredState[] => [
  transactions(context),
  shareGroup(context),
  aclAndQuota(context),
]

function partitionWithGroup(context: TestScope): StoredState {
  return {
    what: 'a Kafka topic with its partitions, compressed messages, and the offset of a group',
    async write(port) {
      const wire = await WireClient.connect(context, port)
      await wire.call(CREATE_TOPICS, { topics: [{ name: 'orders', partitionCount: 3 }] })
      await runKcat(`127.0.0.1:${port}`, '-P -t orders -p 2 -z lz4 -K :', `a:${'1'.repeat(100)}\nb:2\nc:3\n`)
      const topics = [{ name: 'orders', partitions: [{ index: 2, offset: 1, metadata: null }] }]
      const committed = await wire.call(OFFSET_COMMIT, { groupId: 'shop', generation: -1, memberId: '', topics })
      assert.equal(committed.topics[0]?.partitions[0]?.error, KAFKA_ERROR.none)
    },
    async read(port) {
      const lines = await runKcat(`127.0.0.1:${port}`, '-q -e -X auto.offset.reset=earliest -f %p,%o,%k,%s\n -G shop orders')
      assert.deepEqual(lines, ['2,1,b,2', '2,2,c,3'])
    },
  }
}

export function sharedPartitions(context: TestScope): StoredState {
  const produce = (port: number, partition: number, lines: string) => runKcat(`127.0.0.1:${port}`, `-P -t devices -p ${partition}`, lines)
  return {
    what: 'shared partitions with their offsets',
    isNeverArchived: true,
    async write(port) {
      const wire = await WireClient.connect(context, port)
      const settings = [{ name: 'robustmq.model', value: 'shared' }]
      const { topics } = await wire.call(CREATE_TOPICS, { topics: [{ name: 'devices', partitionCount: 20, settings }] })
      assert.equal(topics[0]?.error, KAFKA_ERROR.none)
      await produce(port, 17, 'a\nb\n')
      await produce(port, 3, 'c\n')
    },
    async read(port) {
      await produce(port, 17, 'd\n')
      const lines = await runKcat(`127.0.0.1:${port}`, '-C -e -q -t devices -f %p,%o,%s\n')
      assert.deepEqual(lines.toSorted(), ['17,0,a', '17,1,b', '17,2,d', '3,0,c'])
    },
  }
}

function idempotentProducer(context: TestScope): StoredState {
  const offsetOf = async (wire: WireClient, sequence: number): Promise<number | undefined> => {
    const partitions = [{ index: 0, records: sentBatch(['one', 'two'], { producer: 7, sequence }) }]
    const { topics } = await wire.call(PRODUCE, { acks: -1, timeoutMs: 60_000, topics: [{ name: 'payments', partitions }] }, 9)
    return topics[0]?.partitions[0]?.baseOffset
  }
  return {
    what: 'the state of an idempotent producer',
    async write(port) {
      const wire = await WireClient.connect(context, port)
      await wire.call(CREATE_TOPICS, { topics: [{ name: 'payments' }] })
      assert.deepEqual([await offsetOf(wire, 0), await offsetOf(wire, 2)], [0, 2])
    },
    async read(port) {
      const wire = await WireClient.connect(context, port)
      assert.deepEqual([await offsetOf(wire, 2), await offsetOf(wire, 4)], [2, 4])
    },
  }
}

function transactions(context: TestScope): StoredState {
  let producer: WireProducer
  return {
    what: 'committed, aborted and open transactions, with a staged offset',
    async write(port) {
      producer = new WireProducer(await WireClient.connect(context, port), 'ledger')
      await producer.wire.call(CREATE_TOPICS, { topics: [{ name: 'ledger' }] })
      assert.equal(await producer.init(), 0)
      for (const decision of ['commit', 'abort'] as const)
        assert.deepEqual([await producer.send(decision), await producer.end(decision)], [0, 0])
      assert.deepEqual([await producer.send('open'), await producer.sendOffset(4)], [0, 0])
    },
    async read(port) {
      const committed = () => runKcat(`127.0.0.1:${port}`, '-C -e -q -t ledger -X isolation.level=read_committed')
      producer.wire = await WireClient.connect(context, port)
      assert.deepEqual([await committed(), await producer.offset()], [['commit'], 'unstable'])
      assert.equal(await producer.end('commit'), 0)
      await eventually(async () => assert.deepEqual([await committed(), await producer.offset()], [['commit', 'open'], 4]))
    },
  }
}

function shareGroup(context: TestScope): StoredState {
  return {
    what: 'a share group with accepted and released records',
    async write(port) {
      const wire = await WireClient.connect(context, port)
      await wire.call(CREATE_TOPICS, { topics: [{ name: 'tasks' }] })
      const settings = [{ name: 'share.auto.offset.reset', operation: 0, value: 'earliest' }]
      await wire.call(INCREMENTAL_ALTER_CONFIGS, { resources: [{ type: 32, name: 'tasks', settings }] })
      await runKcat(`127.0.0.1:${port}`, '-P -t tasks', 'a\nb\nc\n')
      const consumer = await new WireShareConsumer(wire, 'tasks', 'old').join()
      assert.equal(await consumer.fetch(), 'a1 b1 c1')
      assert.equal(await consumer.acknowledge(0, ACK.release, ACK.accept, ACK.release), 0)
    },
    async read(port) {
      const consumer = await new WireShareConsumer(await WireClient.connect(context, port), 'tasks', 'new').join()
      assert.equal(await consumer.fetch(), 'a2 c2')
    },
  }
}

function aclAndQuota(context: TestScope): StoredState {
  const grant = { principal: 'User:reports', host: '*', operation: 3, permission: 3 }
  const acl = { resourceType: 2, name: 'sales.', patternType: 4, ...grant }
  const entity = [{ type: 'user', name: 'reports' }]
  const quota = { key: 'consumer_byte_rate', value: 1024 }
  return {
    what: 'a Kafka ACL and a client quota',
    async write(port) {
      const wire = await WireClient.connect(context, port)
      await wire.call(CREATE_ACLS, { acls: [acl] })
      await wire.call(ALTER_CLIENT_QUOTAS, { entries: [{ entity, changes: [quota] }] })
    },
    async read(port) {
      const wire = await WireClient.connect(context, port)
      assert.deepEqual((await wire.call(DESCRIBE_ACLS, acl)).resources[0]?.acls, [grant])
      assert.deepEqual((await wire.call(DESCRIBE_CLIENT_QUOTAS, { components: [] })).quotas, [{ entity, values: [quota] }])
    },
  }
}
