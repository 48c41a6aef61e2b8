// SPDX-License-Identifier: Apache-2.0
// Producing: through KafkaProducer, and with batches that no producer would build.
import { gzipSync } from 'node:zlib'
import { CODEC } from '../../../../src/protocol/kafka/record/compression/decompress.ts'
import { BATCH_AT, BATCH_ATTRIBUTE, KAFKA_HEADER_BYTES, writeInt64 } from '../../../../src/protocol/kafka/record/kafka-batch.ts'
import { changed, compressed, SENT_MS, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import type { Pair, Side } from './pair.ts'
import { fetchFrom, initProducer, produce, request, type Scripts, transactional, withAttribute, without } from './raw-requests.ts'

export const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
/** Kafka's retention goes by timestamps, and would delete the records of 2023. */
export const KEPT = { 'retention.ms': -1 }
const HOUR_MS = 3_600_000

/** Sends the records in one batch per partition. */
export async function sendOnce(pair: Pair, client: string, records: readonly object[], properties: object = {}): Promise<void> {
  await pair.step('open', { client, kind: 'producer', properties: { 'linger.ms': 10_000, ...properties } })
  await pair.step('send', { client, records })
  await pair.step('close', { client })
}

export const PRODUCE_SCRIPTS: Scripts = {
  async 'acks, codecs and the parts of a record'(pair) {
    const topic = 'parts'
    await pair.createTopic(topic, 1, KEPT)
    const records = [
      { key: 'k', value: 'v', timestamp: SENT_MS },
      { key: null, value: null, timestamp: 0 },
      { key: '', value: '', timestamp: SENT_MS - 5 },
      { key: 3000, value: 5000, timestamp: 1 },
      {
        value: 'é',
        timestamp: SENT_MS + 5,
        headers: [
          ['a', '1'],
          ['a', '2'],
          ['', ''],
          ['ü', null],
          ['long', 2000],
        ],
      },
    ].map((record) => ({ topic, ...record }))
    for (const codec of CODECS)
      for (const acks of ['all', '1'])
        await sendOnce(pair, topic, records, { acks, 'compression.type': codec, 'enable.idempotence': acks === 'all' })
    await pair.step('fetch', fetchFrom(topic, 0))
    await pair.step('open', { client: topic, kind: 'producer', properties: { acks: '0' } })
    await pair.step('send', { client: topic, records })
    await pair.eventually<{ end: number }>('read', { partition: `${topic}-0` }, { until: ({ end }) => end === 55 })
    await pair.step('close', { client: topic })
  },

  async sizes(pair) {
    await pair.createTopic('sizes', 1, KEPT)
    await pair.createTopic('sizes-small', 1, { ...KEPT, 'max.message.bytes': 1000 })
    await pair.createTopic('sizes-large', 1, { ...KEPT, 'max.message.bytes': 8_000_000 })
    await pair.createTopic('sizes-inflated', 1, { ...KEPT, 'max.decompressed.message.bytes': 1000 })
    const send = (topic: string, value: number | string, properties = {}) =>
      sendOnce(pair, 'sizes', [{ topic, value, timestamp: SENT_MS }], { 'max.request.size': 10_000_000, ...properties })
    for (const bytes of [1_048_516, 1_050_000]) await send('sizes', bytes)
    for (const bytes of [930, 931]) await send('sizes-small', bytes)
    await send('sizes-small', 'a'.repeat(20_000), { 'compression.type': 'gzip' })
    await send('sizes-large', 5_000_000)
    for (const codec of ['none', 'gzip', 'lz4'])
      for (const bytes of [992, 993, 994, 1001]) await send('sizes-inflated', 'a'.repeat(bytes), { 'compression.type': codec })
    for (const topic of ['sizes-small', 'sizes-large'])
      await pair.step('read', { partition: `${topic}-0`, properties: { 'max.partition.fetch.bytes': 100, 'fetch.max.bytes': 100 } })
  },

  async timestamps(pair) {
    const nowMs = Date.now()
    await pair.createTopic('times', 1, { ...KEPT, 'message.timestamp.after.max.ms': 3 * HOUR_MS })
    await pair.createTopic('times-append', 1, { 'message.timestamp.type': 'LogAppendTime' })
    await pair.createTopic('times-bounded', 1, { 'message.timestamp.before.max.ms': HOUR_MS, 'message.timestamp.after.max.ms': HOUR_MS })
    for (const topic of ['times', 'times-append', 'times-bounded']) {
      for (const hours of [[-2], [0.5], [2], [-0.5, -2, -0.5, -3]]) {
        const records = hours.map((hour) => ({ topic, timestamp: nowMs + hour * HOUR_MS }))
        for (const codec of ['none', 'lz4']) await sendOnce(pair, 'times', records, { 'compression.type': codec })
      }
      await pair.step('request', produce(topic, sentBatch([{ value: 'no time', timeMs: -1 }])), { view: without('logAppendTimeMs') })
      await pair.step('read', { partition: `${topic}-0` })
    }
    const untimely = sentBatch([nowMs, 5, nowMs, 6].map((timeMs) => ({ value: 'v', timeMs })))
    await pair.step('request', produce('times-bounded', untimely))
  },

  async 'invalid batches'(pair) {
    const batch = sentBatch(['a', 'b'])
    const edited = (edit: (copy: Buffer) => unknown) => changed(batch, edit)
    const unsealed = (at: number, byte: number) => Buffer.from(batch).fill(byte, at, at + 1)
    const batches = {
      empty: Buffer.alloc(0),
      'ten bytes': batch.subarray(0, 10),
      'only a header': batch.subarray(0, KAFKA_HEADER_BYTES),
      'two batches': Buffer.concat([batch, batch]),
      'wrong checksum': unsealed(batch.length - 2, 0x7a),
      'format 1': unsealed(BATCH_AT.magic, 1),
      'format 3': unsealed(BATCH_AT.magic, 3),
      'negative length': unsealed(BATCH_AT.length, 0xff),
      'base offset': edited((copy) => writeInt64(copy, 5, 0)),
      'leader epoch': edited((copy) => copy.writeInt32BE(9, BATCH_AT.leaderEpoch)),
      'wrong count': edited((copy) => copy.writeInt32BE(3, BATCH_AT.count)),
      'count of zero': edited((copy) => copy.writeInt32BE(0, BATCH_AT.count)),
      'missing record': edited((copy) => [copy.writeInt32BE(3, BATCH_AT.count), copy.writeInt32BE(2, BATCH_AT.lastOffsetDelta)]),
      'surplus record': edited((copy) => [copy.writeInt32BE(1, BATCH_AT.count), copy.writeInt32BE(0, BATCH_AT.lastOffsetDelta)]),
      'wrong record length': edited((copy) => copy.writeUInt8(0x7e, KAFKA_HEADER_BYTES)),
      'wrong maximum timestamp': edited((copy) => writeInt64(copy, 7, BATCH_AT.newestTime)),
      control: withAttribute(batch, BATCH_ATTRIBUTE.control),
      'append time': withAttribute(batch, BATCH_ATTRIBUTE.appendTime),
      'transactional without an id': transactional(batch),
      'negative sequence': sentBatch(['a'], { producer: 9_000_000, sequence: -5 }),
      gzip: compressed(batch, CODEC.gzip, gzipSync),
    }
    await pair.createTopic('invalid', Object.keys(batches).length, KEPT)
    for (const [index, [name, records]] of Object.entries(batches).entries()) {
      pair.compare(name, await pair.both('request', produce('invalid', records, { index })))
      pair.compare(`${name}, fetched`, await pair.both('fetch', fetchFrom('invalid', 0, { partition: index })))
    }
    for (const fields of [
      { acks: 2 },
      { acks: -2 },
      { index: 99 },
      { index: -1 },
      { timeoutMs: -1 },
      { version: 3 },
      { version: 8 },
      { version: 12 },
      { topicData: [] },
    ])
      await pair.step('request', produce('invalid', batch, fields))
    for (const name of ['invalid-unknown', 'invalid name']) await pair.step('request', produce(name, batch))
    await pair.step(
      'request',
      produce(
        'invalid',
        compressed(batch, CODEC.zstd, (records) => records),
        { version: 6 },
      ),
    )

    await pair.createTopic('invalid-compacted', 1, { 'cleanup.policy': 'compact' })
    await pair.step('request', produce('invalid-compacted', sentBatch([{ key: 'k', value: 'a' }, 'b', { key: '', value: 'c' }, 'd'])))
    await sendOnce(
      pair,
      'invalid',
      [{ key: 'k' }, {}].map((record) => ({ topic: 'invalid-compacted', ...record })),
    )
  },

  async idempotence(pair) {
    await pair.createTopic('sequences', 3, KEPT)
    const producers = await initProducer(pair)
    const send = async (index: number, epoch: number, sequence: number, count = 1) => {
      const batchOf = (side: Side) => sentBatch(Array(count).fill('v'), { producer: producers[side].producerId, epoch, sequence })
      const results = await pair.both('request', (side) => produce('sequences', batchOf(side), { index }))
      pair.compare(`partition ${index}, epoch ${epoch}, sequence ${sequence}, ${count} records`, results, {
        view: without('logAppendTimeMs'),
      })
    }
    for (const count of [2, 2, 1]) await send(0, 0, 0, count)
    for (const sequence of [1, 3, 2, 3, 4, 5, 6, 2]) await send(0, 0, sequence)
    await send(0, 0, 0, 2)
    for (const sequence of [7, 0]) await send(0, 1, sequence)
    for (const sequence of [7, 6]) await send(0, 0, sequence)
    await send(0, 1, 1)
    await send(0, 5, 0)
    await pair.step('describeProducers', { partition: 'sequences-0' })
    await pair.step('deleteRecords', { partition: 'sequences-0', before: -1 })
    await pair.step('describeProducers', { partition: 'sequences-0' })
    await send(0, 5, 1)
    await send(1, 0, 5)
    await pair.step('request', produce('sequences', sentBatch(['v']), { index: 2 }))
    await send(2, 3, 2 ** 31 - 2, 3)
    await send(2, 3, 1)
    for (const partition of ['sequences-1', 'sequences-2']) await pair.step('describeProducers', { partition })
    for (const [name, index] of [
      ['sequences', 9],
      ['sequences-unknown', 0],
      ['sequences bad', 0],
    ] as const)
      await pair.step('request', request('DESCRIBE_PRODUCERS', 0, { topics: [{ name, partitionIndexes: [index] }] }))
    await pair.step(
      'request',
      (side) => request('INIT_PRODUCER_ID', 5, { transactionalId: null, producerId: producers[side].producerId, producerEpoch: 0 }),
      { view: without('producerId') },
    )
  },
}
