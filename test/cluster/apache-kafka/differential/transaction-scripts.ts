// SPDX-License-Identifier: Apache-2.0
// Transactions: through KafkaProducer, and request by request in both versions of the protocol.
import { sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { OFFSET_SPECS } from './fetch-scripts.ts'
import type { Pair } from './pair.ts'
import { KEPT } from './produce-scripts.ts'
import {
  fetchFrom,
  initProducer,
  LATER_MS,
  type ProducerIdentity,
  produce,
  request,
  type Scripts,
  transactional,
  without,
} from './raw-requests.ts'

const WITHOUT_IDS = { view: without('producerId') }

/** Kafka answers EndTxn before it has written the markers. */
export const untilState = (pair: Pair, id: string, expected: RegExp) =>
  pair.eventually<{ state: string }>('describeTransaction', { id }, { until: ({ state }) => expected.test(state) })

export async function openProducer(pair: Pair, client: string, id: string, properties: object = {}): Promise<void> {
  await pair.step('open', { client, kind: 'producer', properties: { 'transactional.id': id, 'linger.ms': 10_000, ...properties } })
  await pair.step('initTransactions', { client })
}

export const send = (pair: Pair, client: string, topic: string, ...partitions: readonly number[]) =>
  pair.step('send', { client, records: partitions.map((partition) => ({ topic, partition, value: client, timestamp: LATER_MS })) })

async function inspect(pair: Pair, topic: string): Promise<void> {
  const partition = `${topic}-0`
  for (const [isolationLevel, isolation] of ['read_uncommitted', 'read_committed'].entries()) {
    await pair.step('read', { partition, properties: { 'isolation.level': isolation } })
    await pair.step('fetch', fetchFrom(topic, 0, {}, { isolationLevel }), WITHOUT_IDS)
    for (const spec of [...OFFSET_SPECS, LATER_MS, LATER_MS + 1])
      await pair.step('listOffsets', { partitions: [partition], spec, isolation })
  }
  await pair.step('describeProducers', { partition })
}

/** The requests of one producer, whose epoch the script chooses. */
export async function rawProducer(pair: Pair, id: string) {
  await pair.createTopic(id, 2, KEPT)
  const identities = await initProducer(pair, id)
  const step = (label: string, args: (producerId: number) => object, accepted?: string) =>
    pair
      .both('request', (side) => args(identities[side].producerId))
      .then((results) => pair.compare(label, results, { ...WITHOUT_IDS, accepted }))
  return {
    step,
    init: (producerEpoch: number) =>
      step(`init with epoch ${producerEpoch}`, (producerId) =>
        request('INIT_PRODUCER_ID', 5, { transactionalId: id, transactionTimeoutMs: 60_000, producerId, producerEpoch }),
      ),
    add: (epoch: number, partitions: readonly number[], version = 3) =>
      step(`add ${partitions} with epoch ${epoch}, version ${version}`, (producerId) =>
        request('ADD_PARTITIONS_TO_TXN', version, {
          v3AndBelowTransactionalId: id,
          v3AndBelowProducerId: producerId,
          v3AndBelowProducerEpoch: epoch,
          v3AndBelowTopics: [{ name: id, partitions }],
        }),
      ),
    send: (version: number, epoch: number, sequence: number, index = 0, mark = transactional) =>
      step(`send ${sequence} to ${index} with epoch ${epoch}, version ${version}`, (producer) =>
        produce(id, mark(sentBatch([{ value: 'v', timeMs: LATER_MS }], { producer, epoch, sequence })), {
          version,
          index,
          transactionalId: id,
        }),
      ),
    end: (version: number, producerEpoch: number, committed: boolean, fields: object = {}) =>
      step(`${committed ? 'commit' : 'abort'} with epoch ${producerEpoch}, version ${version} ${JSON.stringify(fields)}`, (producerId) =>
        request('END_TXN', version, { transactionalId: id, producerId, producerEpoch, committed, ...fields }),
      ).then(() => untilState(pair, id, /^(?!Prepare)/)),
  }
}

export const TRANSACTION_SCRIPTS: Scripts = {
  async 'commit and abort'(pair) {
    const topic = 'ending'
    await pair.createTopic(topic, 2, KEPT)
    await pair.step('describeTransaction', { id: topic })
    await openProducer(pair, topic, topic)
    await untilState(pair, topic, /Empty/)
    for (const end of ['commitTransaction', 'abortTransaction']) {
      await pair.step('beginTransaction', { client: topic })
      await pair.step(end, { client: topic })
      await pair.step('beginTransaction', { client: topic })
      await send(pair, topic, topic, 0, 0, 1)
      await untilState(pair, topic, /Ongoing/)
      await inspect(pair, topic)
      for (const filter of [
        {},
        { states: ['Ongoing'] },
        { states: ['Empty'] },
        { durationMs: 0 },
        { durationMs: 600_000 },
        { pattern: 'end.*' },
        { pattern: 'end' },
        { pattern: '(' },
      ])
        await pair.step('listTransactions', { prefix: topic, ...filter })
      await pair.step(end, { client: topic })
      await untilState(pair, topic, /Complete/)
      await inspect(pair, topic)
      await pair.step('listTransactions', { prefix: topic, durationMs: 0 })
    }
    await pair.step('close', { client: topic })
  },

  async fencing(pair) {
    const topic = 'fencing'
    await pair.createTopic(topic, 2, KEPT)
    for (const [round, late] of ['send', 'commitTransaction', 'abortTransaction'].entries()) {
      const [client, successor] = [`fenced-${round}`, `successor-${round}`]
      await openProducer(pair, client, topic)
      await pair.step('beginTransaction', { client })
      await send(pair, client, topic, 0)
      if (round === 1) await pair.step('fenceProducers', { ids: [topic] })
      else await openProducer(pair, successor, topic)
      await untilState(pair, topic, /Empty/)
      if (late === 'send') await send(pair, client, topic, 0)
      await pair.step(late === 'send' ? 'abortTransaction' : late, { client })
      await pair.step('close', { client })
      if (round !== 1) await pair.step('close', { client: successor })
    }
    await inspect(pair, topic)
  },

  async 'transaction timeouts'(pair) {
    const topic = 'timeout'
    await pair.createTopic(topic, 1, KEPT)
    for (const late of ['abortTransaction', 'send']) {
      const client = `timeout-${late}`
      await openProducer(pair, client, client, { 'transaction.timeout.ms': 4000 })
      await pair.step('beginTransaction', { client })
      await send(pair, client, topic, 0)
      await untilState(pair, client, /CompleteAbort/)
      if (late === 'send') await send(pair, client, topic, 0)
      await pair.step('abortTransaction', { client })
      await pair.step('beginTransaction', { client })
      await pair.step('close', { client })
    }
    await inspect(pair, topic)
    const init = (fields: object) =>
      pair.step<ProducerIdentity>(
        'request',
        request('INIT_PRODUCER_ID', 5, { transactionalId: 'limits', transactionTimeoutMs: 1000, ...fields }),
        { view: ({ errorCode }) => errorCode },
      )
    for (const transactionTimeoutMs of [-1, 0, 900_000, 3_600_001]) await init({ transactionTimeoutMs })
    for (const fields of [
      { transactionalId: '' },
      { producerId: 5 },
      { producerEpoch: 5 },
      { transactionalId: 'limits-new', producerId: 5, producerEpoch: 5 },
    ])
      await init(fields)
  },

  async 'requests of a transaction, with explicit partitions'(pair) {
    const { init, add, send, end } = await rawProducer(pair, 'explicit')
    for (const committed of [true, false]) await end(4, 0, committed)
    await send(11, 0, 0)
    await add(0, [0, 9])
    for (const version of [1, 3]) await add(1, [0], version)
    await add(0, [0])
    await send(11, 0, 0)
    await send(11, 0, 0, 1)
    await send(11, 0, 1, 0, (batch) => batch)
    await end(4, 0, true, { producerId: 99_999_999 })
    await end(4, 0, true, { transactionalId: 'explicit-unknown' })
    await end(4, 0, true, { transactionalId: '' })
    for (const version of [1, 4]) await end(version, 1, true)
    for (const committed of [true, true, false]) await end(4, 0, committed)
    await send(11, 0, 1)
    await add(0, [0, 1])
    await send(11, 0, 1)
    for (const committed of [false, false, true]) await end(4, 0, committed)
    for (const epoch of [0, 0, 7, 1, 0]) await init(epoch)
    await add(0, [0])
    await untilState(pair, 'explicit', /Empty/)
    await inspect(pair, 'explicit')
    await pair.step('request', request('LIST_TRANSACTIONS', 1, { stateFilters: ['Dead', 'Nonsense'] }))
    await pair.step('request', request('DESCRIBE_TRANSACTIONS', 0, { transactionalIds: ['', 'explicit-unknown'] }))
  },

  async 'requests of a transaction, with an epoch each'(pair) {
    const { init, send, end } = await rawProducer(pair, 'implicit')
    await end(5, 0, true)
    await end(5, 0, false)
    await end(5, 0, false)
    await send(12, 0, 0)
    await send(12, 2, 0)
    await send(12, 1, 0)
    await end(5, 0, false)
    await end(5, 2, true)
    for (const committed of [true, true, false]) await end(5, 1, committed)
    await send(12, 1, 1)
    await end(5, 2, true)
    await send(12, 2, 1)
    await send(12, 2, 0)
    for (const committed of [false, false, true]) await end(5, 2, committed)
    for (const epoch of [2, 3]) await init(epoch)
    await untilState(pair, 'implicit', /Empty/)
    await inspect(pair, 'implicit')
  },

  async 'removing what a transaction has written'(pair) {
    const topic = 'removing'
    for (const name of [topic, 'removed']) await pair.createTopic(name, 1, KEPT)
    await openProducer(pair, topic, topic)
    await pair.step('beginTransaction', { client: topic })
    await send(pair, topic, topic, 0, 0, 0)
    await send(pair, topic, 'removed', 0)
    await pair.step('deleteTopics', { names: ['removed'] })
    await pair.step('deleteRecords', { partition: `${topic}-0`, before: 2 })
    await pair.step('abortTransaction', { client: topic })
    await untilState(pair, topic, /CompleteAbort/)
    await pair.step('fetch', fetchFrom(topic, 2, {}, { isolationLevel: 1 }), WITHOUT_IDS)
    await pair.step('read', { partition: `${topic}-0`, properties: { 'isolation.level': 'read_committed' } })
    await pair.step('close', { client: topic })
  },
}
