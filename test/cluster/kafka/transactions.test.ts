// SPDX-License-Identifier: Apache-2.0
// The transaction requests on one node, in both protocols. kcat is the read-committed consumer.
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { API_VERSIONS } from '../../../src/protocol/kafka/connection/api-versions.ts'
import { SHARE_GROUP_HEARTBEAT } from '../../../src/protocol/kafka/share/share-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_TOPICS } from '../../../src/protocol/kafka/topic/request/delete-topics.ts'
import {
  ADD_PARTITIONS_TO_TXN,
  DESCRIBE_TRANSACTIONS,
  LIST_TRANSACTIONS,
  WRITE_TXN_MARKERS,
} from '../../../src/protocol/kafka/transaction/transaction-api.ts'
import { PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import type { CommandOutcome } from '../meta-cluster.ts'
import { done, refused } from '../operator-command.ts'
import { metric, untilMetric } from '../process-figures.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { type KafkaNode, startKafkaNode } from './kafka-nodes.ts'
import { runKcat } from './kcat.ts'
import { WireClient } from './wire-client.ts'
import { WireProducer } from './wire-producer.ts'

const { invalidProducerEpoch, invalidTxnState, producerFenced, policyViolation } = KAFKA_ERROR
const rule = (permission: string, topic: string): string =>
  `[[security.acl]]\npermission = "${permission}"\naction = "subscribe"\ntopics = ["${topic}"]\n`
const CONFIG = rule('deny', '$kafka/transaction/reserved') + rule('allow', '$kafka/manage/tool')

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.push(cleanup) }
let node: KafkaNode
let wire: WireClient

before(async () => {
  node = await startKafkaNode(scope, { config: CONFIG, settings: [`admin.password=${PASSWORD}`, 'kafka.open_transactions_max=2'] })
  wire = await WireClient.connect(scope, node.kafkaPort)
})

after(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup()
})

const read = async (topic: string, { bootstrap } = node): Promise<string[]> => (await runKcat(bootstrap, `-C -e -q -t ${topic}`)).sort()

async function run(...words: readonly string[]): Promise<CommandOutcome> {
  const command = await ServerProcess.run(words)
  return { code: await command.exited, stdout: command.stdout, stderr: command.stderr }
}

const ctl = (...words: readonly string[]): Promise<CommandOutcome> =>
  run('ctl', ...words, '--set', `http_port=${node.process.httpPort}`, '--set', `admin.password=${PASSWORD}`)

/** Returns a producer whose open transaction has 'a' and 'b' in two partitions, and offset 7. */
async function begin(name: string, protocol?: 'classic' | 'KIP-890', timeoutMs?: number): Promise<WireProducer> {
  await wire.call(CREATE_TOPICS, { topics: [{ name, partitionCount: 2 }] })
  const producer = new WireProducer(wire, name, protocol)
  assert.deepEqual(
    [await producer.init(timeoutMs), await producer.send('a'), await producer.send('b', 1), await producer.sendOffset(7)],
    [0, 0, 0, 0],
  )
  return producer
}

for (const protocol of ['classic', 'KIP-890'] as const) {
  describe(`a ${protocol} transaction`, () => {
    it('commits or aborts its records and offsets together, and can repeat but not reverse its decision', async () => {
      const producer = await begin(protocol, protocol)
      const first = producer.sender
      assert.deepEqual(
        [await read(protocol), await producer.offset(), await producer.offset({ requiresStable: false })],
        [[], 'unstable', -1],
      )
      assert.deepEqual(
        [await producer.end('commit'), await producer.end('commit', first), await producer.end('abort', first)],
        [0, 0, invalidTxnState],
      )
      assert.deepEqual([await producer.send('aborted'), await producer.sendOffset(8), await producer.end('abort')], [0, 0, 0])
      assert.deepEqual([await producer.send('c'), await producer.end('commit')], [0, 0])
      assert.deepEqual([await read(protocol), await producer.offset()], [['a', 'b', 'c'], 7])
      assert.equal(producer.sender.producerEpoch, protocol === 'classic' ? 0 : 3)
    })

    it('is not reopened by a late request', async () => {
      const producer = await begin(`late-${protocol}`, protocol)
      const first = producer.sender
      assert.equal(await producer.end('abort'), 0)
      const error = protocol === 'classic' ? invalidTxnState : invalidProducerEpoch
      assert.deepEqual(
        [await producer.produce('late', 0, first), await producer.stageOffset(9, first), await producer.offset()],
        [error, error, -1],
      )
    })

    it('is aborted by a new instance, which fences the old one', async () => {
      const name = `fenced-${protocol}`
      const zombie = await begin(name, protocol)
      const successor = new WireProducer(wire, name, protocol)
      assert.equal(await successor.init(), 0)
      assert.deepEqual(
        [
          await zombie.produce('zombie'),
          await zombie.stageOffset(9),
          await zombie.end('commit'),
          await zombie.end('abort'),
          await zombie.init(),
        ],
        [invalidProducerEpoch, invalidProducerEpoch, producerFenced, producerFenced, producerFenced],
      )
      assert.deepEqual(
        [await successor.send('c'), await successor.end('commit'), await read(name), await successor.offset()],
        [0, 0, ['c'], -1],
      )
    })
  })
}

describe('the coordinator', () => {
  it('advertises the features that Kafka 4 clients and tools look for', async () => {
    const { supportedFeatures, finalizedFeatures } = await wire.call(API_VERSIONS, {})
    const ranges = (features: typeof supportedFeatures): string =>
      features
        .map(({ name, min, max }) => `${name} ${min}-${max}`)
        .sort()
        .join()
    assert.equal(ranges(supportedFeatures), 'group.version 0-1,metadata.version 21-21,share.version 0-1,transaction.version 0-2')
    assert.equal(ranges(finalizedFeatures), 'group.version 1-1,metadata.version 21-21,share.version 1-1,transaction.version 2-2')
  })

  it('advertises KIP-890, under which a delayed commit does not end the next transaction', async () => {
    const { finalizedFeatures } = await wire.call(API_VERSIONS, {})
    assert.equal(finalizedFeatures.find(({ name }) => name === 'transaction.version')?.max, 2)
    const producer = await begin('delayed')
    const first = producer.sender
    assert.deepEqual([await producer.end('commit'), await producer.send('c'), await producer.end('commit', first)], [0, 0, producerFenced])
    assert.deepEqual([await producer.end('abort'), await read('delayed')], [0, ['a', 'b']])
  })

  it('refuses invalid requests, and transactions beyond the limit, without harming open ones', async () => {
    const [one, other] = [await begin('one', 'classic'), await begin('other')]
    const third = new WireProducer(wire, 'classic')
    assert.deepEqual(
      [await third.init(3_600_001), await third.init(), await third.send('x')],
      [KAFKA_ERROR.invalidTransactionTimeout, 0, policyViolation],
    )
    await node.process.untilWritten('kafka.open_transactions_max')
    assert.equal(await new WireProducer(wire, 'reserved').init(), KAFKA_ERROR.transactionalIdAuthorizationFailed)
    assert.equal(await new WireProducer(wire, 'x'.repeat(1025)).init(), KAFKA_ERROR.invalidRequest)
    assert.equal(await one.stageOffset(9, { memberId: 'gone', generation: 3 }), KAFKA_ERROR.unknownMemberId)
    const { topics } = await wire.call(ADD_PARTITIONS_TO_TXN, { ...one.sender, topics: [{ name: 'other', partitions: [0, 2] }] })
    assert.deepEqual(
      topics[0]?.partitions.map(({ error }) => error),
      [KAFKA_ERROR.operationNotAttempted, KAFKA_ERROR.unknownTopicOrPartition],
    )
    await wire.call(DELETE_TOPICS, { topics: [{ name: 'other' }] })
    assert.deepEqual([await one.end('commit'), await other.end('commit'), await one.offset()], [0, 0, 7])
  })

  it('refuses offsets for a share group', async () => {
    const producer = await begin('shared')
    await wire.call(SHARE_GROUP_HEARTBEAT, { groupId: 'workers', memberId: 'one', epoch: 0, topicNames: ['shared'] })
    assert.deepEqual([await producer.stageOffset(1, { groupId: 'workers' }), await producer.end('abort')], [KAFKA_ERROR.groupIdNotFound, 0])
  })

  it('lets kafka-transactions.sh list, describe and abort a transaction', async () => {
    const producer = await begin('tool')
    const { transactions } = await wire.call(LIST_TRANSACTIONS, { states: ['Ongoing'], producerIds: [] })
    assert.deepEqual(transactions, [{ transactionalId: 'tool', producerId: producer.sender.producer, state: 'Ongoing' }])
    const matching = async (idPattern: string) => {
      const { error, transactions } = await wire.call(LIST_TRANSACTIONS, { states: [], producerIds: [], idPattern })
      return error || transactions.map(({ transactionalId }) => transactionalId)
    }
    assert.deepEqual(await Promise.all(['to+l', 'too', '('].map(matching)), [['tool'], [], KAFKA_ERROR.invalidRegularExpression])
    const [known, unknown] = (await wire.call(DESCRIBE_TRANSACTIONS, { transactionalIds: ['tool', 'unknown'] })).transactions
    assert.deepEqual([known?.topics, unknown?.error], [[{ name: 'tool', partitions: [0, 1] }], KAFKA_ERROR.transactionalIdNotFound])
    const abort = { ...producer.sender, isCommit: false, topics: [{ name: 'tool', partitions: [0] }], coordinatorEpoch: 0 }
    const { markers } = await wire.call(WRITE_TXN_MARKERS, {
      markers: [{ ...abort, isCommit: true }, { ...abort, producerEpoch: 5 }, abort],
    })
    assert.deepEqual(
      markers.map(({ topics }) => topics[0]?.partitions[0]?.error),
      [KAFKA_ERROR.invalidRequest, invalidProducerEpoch, 0],
    )
    assert.deepEqual([await producer.end('commit'), await producer.offset(), await read('tool')], [producerFenced, -1, []])
  })

  it('lets an operator find and abort a transaction that blocks a partition', async () => {
    await begin('billing-1')
    await runKcat(node.bootstrap, '-P -t billing-1 -p 0', 'blocked\n')
    assert.deepEqual([await read('billing-1'), await metric(node.process, 'robustmq_kafka_transactions_open')], [[], 1])
    await untilMetric(node.process, 'robustmq_kafka_transaction_age_seconds', (age) => age > 0)
    assert.match(await done(ctl('kafka-transactions', 'list')), /^billing-1 +Ongoing .* 2 +billing-1$/m)
    await done(ctl('kafka-transactions', 'abort', 'billing-1'))
    assert.deepEqual(await read('billing-1'), ['blocked'])
    await refused(ctl('kafka-transactions', 'abort', 'billing-1'), /has no open transaction/)
    await refused(ctl('kafka-transactions', 'show', 'a/b'), /no transactional id 'a\/b'/)
  })

  it('keeps a transaction open across a crash, and times out another after a restore', async () => {
    const [resumed, abandoned] = [await begin('resumed'), await begin('abandoned', 'classic', 10_000)]
    await runKcat(node.bootstrap, '-P -t abandoned -p 0', 'blocked\n')
    const [file, directory] = [`${temporaryDirectory(scope)}/backup`, temporaryDirectory(scope)]
    await done(ctl('backup', file))
    await node.process.kill()
    node = await node.again()
    resumed.wire = await WireClient.connect(scope, node.kafkaPort)
    assert.deepEqual([await resumed.offset(), await resumed.send('c'), await resumed.end('commit')], ['unstable', 0, 0])
    assert.deepEqual([await read('resumed'), await resumed.offset()], [['a', 'b', 'c'], 7])

    await done(run('restore', file, '--set', `data_path=${directory}`))
    const restored = await startKafkaNode(scope, { directory })
    await eventually(async () => assert.deepEqual(await read('abandoned', restored), ['blocked']), { intervalMs: 500 })
    abandoned.wire = await WireClient.connect(scope, restored.kafkaPort)
    assert.deepEqual([await abandoned.end('commit'), await abandoned.init(), await abandoned.offset()], [producerFenced, 0, -1])
  })
})
