// SPDX-License-Identifier: Apache-2.0
// Kafka's records and transactions, beside Apache Kafka.
import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { LIST_OFFSETS, OFFSET_FOR_LEADER_EPOCH, READ_COMMITTED } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { INIT_PRODUCER_ID } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { CODEC } from '../../../../src/protocol/kafka/record/compression/decompress.ts'
import { BATCH_AT, BATCH_ATTRIBUTE } from '../../../../src/protocol/kafka/record/kafka-batch.ts'
import { DELETE_RECORDS } from '../../../../src/protocol/kafka/topic/request/delete-records.ts'
import { DESCRIBE_PRODUCERS } from '../../../../src/protocol/kafka/topic/request/describe-producers.ts'
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  DESCRIBE_TRANSACTIONS,
  LIST_TRANSACTIONS,
  WRITE_TXN_MARKERS,
} from '../../../../src/protocol/kafka/transaction/transaction-api.ts'
import { WireProducer } from '../../../cluster/kafka/wire-producer.ts'
import { changed, compressed, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import {
  append,
  ask,
  batchOf,
  COORDINATOR,
  connect,
  coordinatorOf,
  createTopic,
  fetchFrom,
  fill,
  openTopic,
  patiently,
  produce,
  readAll,
  sharedWire,
  type Topic,
} from '../clients/kafka.ts'
import { encodeLz4 } from '../clients/lz4.ts'
import { bulk, publish } from '../clients/mqtt.ts'
import { counting, once, type Prepare, type Run, row, type Suite, sample, times, unique } from '../operation.ts'
import { apacheKafka } from '../peers.ts'
import type { Robustmq } from '../robustmq.ts'

const LATEST = -1
const ONE_RECORD = batchOf(1)

const produceBatches =
  (encode = (batch: Buffer): Buffer => batch): Prepare =>
  async (run) => {
    const [topic, batch] = [await createTopic(run), encode(batchOf(run.size))]
    return counting(run.size, () => append(topic, batch))
  }

const fetchBacklog: Prepare = async (run) => {
  const topic = await fill(await createTopic(run), run.size)
  return counting(run.size, () => readAll(topic, run.size))
}

/** A topic with one record in each partition. */
const wideTopic = (run: Run): Promise<Topic> =>
  run.server.fixture(`${run.size} partitions`, async () => {
    const topic = await createTopic(run, run.size)
    for (const leader of topic.leaders) await produce(leader, topic.name, ONE_RECORD)
    return topic
  })

/** Sends one request about all its partitions to each leader. `request` resolves with the number of partitions in the response. */
const perPartition = (name: string, request: (leader: Topic['leaders'][number], topic: string) => Promise<number | undefined>) =>
  row(name, 'partition', [10, 'partitions'], async (run) => {
    const topic = await wideTopic(run)
    return counting(run.size, () =>
      Promise.all(topic.leaders.map(async (leader) => assert.equal(await request(leader, topic.name), leader.indexes.length))),
    )
  })

async function transactional(run: Run, name: string, protocol?: 'classic'): Promise<WireProducer> {
  const producer = new WireProducer(await coordinatorOf(run, name, COORDINATOR.transaction), name, protocol)
  assert.equal(await producer.init(60_000), 0)
  return producer
}

const producerIdOf = async (run: Run): Promise<number> =>
  (await patiently(async () => ask(await sharedWire(run), INIT_PRODUCER_ID, { transactionalId: null, transactionTimeoutMs: 0 }))).producer

export const KAFKA_RECORDS: Suite = {
  name: 'kafka-records',
  peer: apacheKafka(),
  rows: [
    row('lone-produce', 'record', [10, 'partitions'], async (run) => {
      const { name, leaders } = await createTopic(run, run.size)
      const targets = leaders.flatMap(({ wire, indexes }) => indexes.map((index) => ({ wire, indexes: [index] })))
      return counting(run.size, async () => {
        for (const target of targets) await produce(target, name, ONE_RECORD)
      })
    }),
    row('produce', 'record', [50, 'per batch'], produceBatches()),
    row(
      'produce-gzip',
      'record',
      [50, 'per batch'],
      produceBatches((batch) => compressed(batch, CODEC.gzip, gzipSync)),
    ),
    row(
      'produce-lz4',
      'record',
      [50, 'per batch'],
      produceBatches((batch) => compressed(batch, CODEC.lz4, encodeLz4)),
    ),
    row('produce-idempotent', 'record', [10, 'producers'], async (run) => {
      const [topic, producers] = [await createTopic(run), await Promise.all(times(run.size, () => producerIdOf(run)))]
      let sequence = 0
      return counting(run.size, async () => {
        for (const producer of producers) await append(topic, batchOf(1, { producer, sequence }))
        const { topics } = await ask(topic.wire, DESCRIBE_PRODUCERS, { topics: [{ name: topic.name, partitions: [0] }] })
        assert.deepEqual(
          topics[0]?.partitions[0]?.producers.map(({ lastSequence }) => lastSequence),
          Array(run.size).fill(sequence++),
        )
      })
    }),
    row('fetch', 'record', [10_000, 'records'], fetchBacklog),
    row('fetch-tail', 'record', [1, 'consumers'], async (run) => {
      const topic = await createTopic(run)
      const wires = await Promise.all(times(run.size, () => connect(run, topic.wire.socket.remotePort)))
      let offset = 0
      const poll = async (wire: Topic['wire']): Promise<void> => {
        const [partition] = await fetchFrom({ wire, indexes: [0] }, topic.name, () => offset, { waitMsMax: 10_000 })
        assert.equal(partition?.records?.length, ONE_RECORD.length)
      }
      return counting(run.size, () => Promise.all([...wires.map(poll), append(topic, ONE_RECORD)]).then(() => offset++))
    }),
    row<Robustmq>(
      'view',
      'record',
      [10_000, 'records'],
      async (run) => {
        const name = unique('view')
        await run.server.api('POST', '/kafka/views', { name, filter: `${name}/#` })
        await publish(run, bulk(name, run.size))
        const view = await openTopic(run, name)
        return counting(run.size, () => readAll(view, run.size))
      },
      { baseline: { name: 'a topic', prepare: fetchBacklog } },
    ),
    perPartition('fetch-idle', async (leader, name) => (await fetchFrom(leader, name, () => 1)).length),
    perPartition('list-offsets', async ({ wire, indexes }, name) => {
      const { topics } = await ask(
        wire,
        LIST_OFFSETS,
        { topics: [{ name, partitions: indexes.map((index) => ({ index, timeMs: LATEST })) }] },
        7,
      )
      return topics[0]?.partitions.filter(({ offset }) => offset === 1).length
    }),
    perPartition('leader-epoch', async ({ wire, indexes }, name) => {
      const partitions = indexes.map((index) => ({ index, leaderEpoch: 0 }))
      return (await ask(wire, OFFSET_FOR_LEADER_EPOCH, { topics: [{ name, partitions }] })).topics[0]?.partitions.length
    }),
    row('produce-wide', 'partition', [10, 'partitions'], async (run) => {
      const { name, leaders } = await createTopic(run, run.size)
      return counting(run.size, () => Promise.all(leaders.map((leader) => produce(leader, name, ONE_RECORD))))
    }),
    row('offset-by-time', 'search', [50, 'batches'], async (run) => {
      const [topic, startMs] = [await createTopic(run), Date.now()]
      for (let at = 0; at < run.size; at++) await append(topic, sentBatch(times(20, () => ({ value: sample(at), timeMs: startMs + at }))))
      let count = 0
      return once(async () => {
        const at = (count++ * 37) % run.size
        const { topics } = await ask(
          topic.wire,
          LIST_OFFSETS,
          { topics: [{ name: topic.name, partitions: [{ index: 0, timeMs: startMs + at }] }] },
          7,
        )
        assert.equal(topics[0]?.partitions[0]?.offset, 20 * at)
      })
    }),
    row('delete-records', 'request', [10_000, 'records'], async (run) => {
      const { wire, name } = await fill(await createTopic(run), run.size)
      let offset = 0
      return once(async () => {
        const { topics } = await ask(wire, DELETE_RECORDS, { topics: [{ name, partitions: [{ index: 0, offset: ++offset }] }] })
        assert.equal(topics[0]?.partitions[0]?.firstOffset, offset)
      })
    }),
    row('transaction', 'transaction', [1, 'partitions'], async (run) => {
      const { name, leaders } = await createTopic(run, run.size)
      const producer = await transactional(run, name, 'classic')
      const { sender, wire } = producer
      let sequence = 0
      return once(async () => {
        await patiently(() => ask(wire, ADD_PARTITIONS_TO_TXN, { ...sender, topics: [{ name, partitions: times(run.size, (at) => at) }] }))
        const records = changed(batchOf(1, { producer: sender.producer, epoch: sender.producerEpoch, sequence: sequence++ }), (batch) =>
          batch.writeUInt16BE(BATCH_ATTRIBUTE.transactional, BATCH_AT.attributes),
        )
        await Promise.all(leaders.map((leader) => produce(leader, name, records, name)))
        assert.equal(await producer.end('commit'), 0)
      })
    }),
    row('transaction-offsets', 'transaction', [1, 'records'], async (run) => {
      const { name } = await createTopic(run)
      const [producer, group] = [await transactional(run, name, 'classic'), await coordinatorOf(run, name)]
      const coordinator = producer.wire
      let offset = 0
      return once(async () => {
        for (let count = 0; count < run.size; count++)
          assert.equal(await (count === 0 ? producer.send(sample(0)) : producer.produce(sample(count))), 0)
        await patiently(() => ask(coordinator, ADD_OFFSETS_TO_TXN, { ...producer.sender, groupId: name }))
        producer.wire = group
        assert.equal(await producer.stageOffset(++offset), 0)
        producer.wire = coordinator
        assert.equal(await producer.end('commit'), 0)
      })
    }),
    row('read-committed', 'transaction', [10, 'transactions'], async (run) => {
      const topic = await createTopic(run)
      const producer = await transactional(run, topic.name)
      for (let at = 0; at < run.size; at++)
        assert.deepEqual([await producer.send(sample(at)), await producer.end(at % 2 ? 'abort' : 'commit')], [0, 0])
      return counting(run.size, () => readAll(topic, 2 * run.size, { isolation: READ_COMMITTED }))
    }),
    row('init-transactions', 'request', [50, 'ids'], async (run) => {
      await run.server.populate('transactional ids', run.size, (at) => transactional(run, `idle${at}`))
      const producer = await transactional(run, 'idle0')
      return once(async () => {
        assert.equal(await producer.init(60_000), 0)
        const { transactions } = await ask(producer.wire, DESCRIBE_TRANSACTIONS, { transactionalIds: ['idle0'] })
        assert.equal(transactions[0]?.producerEpoch, producer.sender.producerEpoch)
      })
    }),
    row('force-abort', 'transaction', [50, 'ids'], async (run) => {
      await run.server.populate('transactional ids', run.size, (at) => transactional(run, `idle${at}`))
      const { name, wire } = await createTopic(run)
      const producer = await transactional(run, name, 'classic')
      return once(async () => {
        assert.equal(await producer.send(sample(0)), 0)
        const marker = { ...producer.sender, isCommit: false, topics: [{ name, partitions: [0] }], coordinatorEpoch: 0 }
        await ask(wire, WRITE_TXN_MARKERS, { markers: [marker] })
        assert.equal(await producer.init(60_000), 0)
      })
    }),
    row('list-transactions', 'id', [50, 'ids'], async (run) => {
      await run.server.populate('transactional ids', run.size, (at) => transactional(run, `idle${at}`))
      const wire = await coordinatorOf(run, 'idle0', COORDINATOR.transaction)
      return async () => (await ask(wire, LIST_TRANSACTIONS, { states: [], producerIds: [] })).transactions.length
    }),
  ],
}
