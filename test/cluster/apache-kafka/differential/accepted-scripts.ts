// SPDX-License-Identifier: Apache-2.0
// Steps that show the accepted differences in records, transactions, topics and configs.
import { CODEC } from '../../../../src/protocol/kafka/record/compression/decompress.ts'
import { compressed, SENT_MS, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { until } from '../../eventually.ts'
import { fill } from './fetch-scripts.ts'
import type { Pair } from './pair.ts'
import { KEPT, sendOnce } from './produce-scripts.ts'
import { fetchFrom, initProducer, LATER_MS, produce, request, type Scripts, transactional } from './raw-requests.ts'
import { openProducer, rawProducer, send, untilState } from './transaction-scripts.ts'

type Offsets = Readonly<Record<string, { readonly offset: number }>>

/** Compares only the error codes of a raw request, so that no id or placeholder can pass for the difference. */
async function expectOtherCodes(pair: Pair, accepted: string, args: Readonly<Record<string, unknown>>): Promise<void> {
  await pair.step('request', args, { accepted, view: (result) => JSON.stringify(result).match(/(?<="errorCode":)-?\d+/g) })
}

export const ACCEPTED_SCRIPTS: Scripts = {
  async 'accepted: requests and features'(pair) {
    const versions = request('API_VERSIONS', 4, { clientSoftwareName: 'differential', clientSoftwareVersion: '1' })
    await pair.step<{ apiKeys: unknown }>('request', versions, { accepted: 'unsupported', view: ({ apiKeys }) => apiKeys })
    await expectOtherCodes(pair, 'internal-topics', request('METADATA', 12, { topics: [{ name: '__transaction_state' }] }))
  },

  async 'accepted: replicas'(pair) {
    await pair.step('createTopics', { topics: [{ name: 'three', replicas: 3 }], validateOnly: true }, { accepted: 'replicas' })
    const assigned = { name: 'elsewhere', numPartitions: -1, replicationFactor: -1, assignments: [{ brokerIds: [7] }] }
    await expectOtherCodes(pair, 'replicas', request('CREATE_TOPICS', 7, { topics: [assigned], validateOnly: true }))
    const unmet = { name: 'unmet', configs: { 'min.insync.replicas': 2 } }
    await pair.step('createTopics', { topics: [unmet], validateOnly: true }, { accepted: 'min-insync' })
  },

  async 'accepted: broker configs'(pair) {
    const accepted = { accepted: 'broker-configs' }
    const changes = [{ key: 'log.retention.ms', value: '900000000' }]
    await pair.step('alterConfigs', { type: 'BROKER', name: '1', changes, validateOnly: true }, accepted)
    for (const name of ['', '1']) await pair.step('describeConfigs', { type: 'BROKER', name, keys: ['log.retention.ms'] }, accepted)
  },

  async 'accepted: limits'(pair) {
    await pair.createTopic('limits', 1, { 'max.message.bytes': 8_000_000, 'segment.bytes': 1 << 20 })
    await expectOtherCodes(pair, 'limits', produce('limits', sentBatch([{ value: 'v', timeMs: Date.now() + 7_200_000 }])))
    await expectOtherCodes(pair, 'limits', produce('limits', sentBatch([{ value: Buffer.alloc(1 << 20), timeMs: LATER_MS }])))
    const changes = [{ key: 'segment.bytes', value: 1000 }]
    await pair.step('alterConfigs', { name: 'limits', changes, validateOnly: true }, { accepted: 'limits' })
    const init = (transactionalId: string, transactionTimeoutMs: number) =>
      request('INIT_PRODUCER_ID', 5, { transactionalId, transactionTimeoutMs })
    await expectOtherCodes(pair, 'limits', init('an-hour', 3_600_000))
    await expectOtherCodes(pair, 'limits', init('x'.repeat(1025), 1000))
  },

  async 'accepted: compression'(pair) {
    const topic = 'recompressed'
    await pair.createTopic(topic, 1, { ...KEPT, 'compression.type': 'gzip' })
    await sendOnce(pair, topic, [{ topic, value: 'v', timestamp: SENT_MS }], { 'compression.type': 'lz4' })
    await pair.step('read', { partition: `${topic}-0` })
    await pair.step('fetch', fetchFrom(topic, 0), { accepted: 'compression' })
  },

  async 'accepted: retention of old timestamps'(pair) {
    await pair.createTopic('backdated')
    await pair.step('request', produce('backdated', sentBatch(['of 2023'])))
    const earliest = { partitions: ['backdated-0'], spec: 'earliest' }
    const isDeleted = async () => (await pair.both<Offsets>('listOffsets', earliest)).kafka['backdated-0']?.offset === 1
    await until(isDeleted, { intervalMs: 500 })
    await pair.step('listOffsets', earliest, { accepted: 'retention' })
  },

  async 'accepted: offsets of markers and deleted records'(pair) {
    const [topic, accepted] = ['lookup', { accepted: 'offset-lookup' }]
    await fill(pair, topic)
    await pair.step('deleteRecords', { partition: `${topic}-0`, before: 8 })
    await pair.step('listOffsets', { partitions: [`${topic}-0`], spec: 'maxTimestamp' }, accepted)
    const epochs = [{ topic, partitions: [{ leaderEpoch: 3 }] }]
    await pair.step('request', request('OFFSET_FOR_LEADER_EPOCH', 4, { replicaId: -1, topics: epochs }), { accepted: 'foreign-epoch' })

    const partitions = [`${topic}-1`]
    await openProducer(pair, topic, topic)
    await pair.step('beginTransaction', { client: topic })
    await pair.step('send', { client: topic, records: [1, 2].map((timestamp) => ({ topic, partition: 1, timestamp })) })
    await pair.step('deleteRecords', { partition: partitions[0], before: 1 })
    await pair.step('listOffsets', { partitions, spec: 'latest', isolation: 'read_committed' }, accepted)
    await pair.step('commitTransaction', { client: topic })
    await untilState(pair, topic, /Complete/)
    await pair.step('listOffsets', { partitions, spec: 3 }, accepted)
    await pair.step('close', { client: topic })
  },

  async 'accepted: a commit after the timeout'(pair) {
    const client = 'overdue'
    await pair.createTopic(client)
    await openProducer(pair, client, client, { 'transaction.timeout.ms': 5000 })
    await pair.step('beginTransaction', { client })
    await send(pair, client, client, 0)
    await untilState(pair, client, /CompleteAbort/)
    await pair.step('commitTransaction', { client }, { accepted: 'overdue-commit' })
    await pair.step('close', { client })
  },

  async 'accepted: an abort by an operator'(pair) {
    const name = 'hanging'
    const producer = await rawProducer(pair, name)
    for (const index of [0, 1]) await producer.send(12, 0, 0, index)
    await producer.step('abort one partition', (producerId) =>
      request('WRITE_TXN_MARKERS', 1, { markers: [{ producerId, topics: [{ name, partitionIndexes: [0] }] }] }),
    )
    const stable = (index: number) => ({ partitions: [`${name}-${index}`], spec: 'latest', isolation: 'read_committed' })
    await pair.eventually<Offsets>('listOffsets', stable(0), { until: (offsets) => offsets[`${name}-0`]?.offset === 2 })
    await pair.step('listOffsets', stable(1), { accepted: 'operator-abort' })
  },

  async 'accepted: duplicates'(pair) {
    await pair.createTopic('duplicate', 1, KEPT)
    const producers = await initProducer(pair)
    for (const accepted of [undefined, 'duplicate'])
      await pair.step('request', (side) => produce('duplicate', sentBatch(['v'], { producer: producers[side].producerId, sequence: 0 })), {
        accepted,
      })
  },

  async 'accepted: malformed requests'(pair) {
    const [name, accepted] = ['malformed', 'malformed']
    const { step } = await rawProducer(pair, name)
    const batch = sentBatch([{ value: 'v', timeMs: LATER_MS }])
    const twice = [-1, -2].map((timestamp) => ({ timestamp }))
    for (const args of [
      produce(name, Buffer.concat([batch, Buffer.alloc(5)])),
      ...[CODEC.gzip, 7].map((codec) => produce(name, compressed(batch, codec, Buffer.from))),
      fetchFrom(name, 0, {}, { maxBytes: -1 }),
      request('LIST_OFFSETS', 9, { replicaId: -1, topics: [{ name, partitions: twice }] }),
      request('CREATE_PARTITIONS', 3, { topics: [{ name, count: 3, assignments: [] }], timeoutMs: 10_000, validateOnly: true }),
    ])
      await expectOtherCodes(pair, accepted, args)
    const late = (producer: number) => transactional(sentBatch(['v'], { producer, sequence: 5 }))
    await step(
      'a first sequence of 5',
      (producer) => produce(name, late(producer), { version: 12, index: 1, transactionalId: name }),
      accepted,
    )
  },
}
