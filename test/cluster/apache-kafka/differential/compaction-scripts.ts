// SPDX-License-Identifier: Apache-2.0
// Compaction. Both cleaners work in the background, so a script compares only after both have reached the expected keys.
import { sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { until } from '../../eventually.ts'
import type { Read } from './fetch-scripts.ts'
import type { Pair } from './pair.ts'
import { CODECS, sendOnce } from './produce-scripts.ts'
import { fetchFrom, produce, type Scripts } from './raw-requests.ts'
import { openProducer, untilState } from './transaction-scripts.ts'

/** The key of the records that roll Kafka's active segment, which only an append does. */
const FILLER = '~'
const view = ({ records }: Read) => records.filter(({ key }) => key !== FILLER)

/** Writes replaced values in every codec, tombstones and transactions, while the lag keeps the cleaners away. */
async function write(pair: Pair, topic: string, tombstoneMs: number): Promise<void> {
  const eager = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': 0, 'segment.ms': 100 }
  await pair.createTopic(topic, 1, { ...eager, 'min.compaction.lag.ms': 3_600_000, 'delete.retention.ms': tombstoneMs })
  // The first character is the key, and the rest the value. Without a rest, the record is a tombstone.
  const records = (...texts: readonly string[]) =>
    texts.map((text) => ({ topic, key: text[0], value: text.slice(1) || null, headers: [['h', text]] }))
  for (const codec of CODECS) await sendOnce(pair, topic, records(`a${codec}`, codec, `b${codec}`), { 'compression.type': codec })
  await sendOnce(pair, topic, records('b', 'c1', 'x'))
  await openProducer(pair, topic, topic)
  for (const [end, written] of Object.entries({ commitTransaction: records('c2', 'd1'), abortTransaction: records('c3', 'e1') })) {
    await pair.step('beginTransaction', { client: topic })
    await pair.step('send', { client: topic, records: written })
    await pair.step(end, { client: topic })
    await untilState(pair, topic, /Complete/)
  }
  await pair.step('close', { client: topic })
  await pair.step('read', { partition: `${topic}-0` })
}

async function compact(pair: Pair, topic: string, keptKeys: string): Promise<void> {
  const partition = `${topic}-0`
  await pair.step('alterConfigs', { name: topic, changes: [{ key: 'min.compaction.lag.ms', value: 0 }] })
  let keys: readonly string[] = []
  const isCompacted = async () => {
    await pair.both('request', produce(topic, sentBatch([{ key: FILLER, value: '', timeMs: Date.now() }])))
    keys = Object.values(await pair.both<Read>('read', { partition })).map((read) => view(read).reduce((all, { key }) => all + key, ''))
    return keys.every((found) => found === keptKeys)
  }
  await until(isCompacted, { intervalMs: 1000, what: () => `Kafka and RobustMQ have the keys ${keys}` })
  for (const args of [{}, { from: 2 }, { properties: { 'isolation.level': 'read_committed' } }])
    await pair.step('read', { partition, ...args }, { view })
  for (const spec of ['earliest', 0]) await pair.step('listOffsets', { partitions: [partition], spec })
}

export const COMPACTION_SCRIPTS: Scripts = {
  async 'compaction with tombstones'(pair) {
    await write(pair, 'tombstones', 3_600_000)
    await compact(pair, 'tombstones', 'ngslazbxcd')
    await pair.step('fetch', fetchFrom('tombstones', 10, { partitionMaxBytes: 1 }), { accepted: 'compression' })
  },

  async 'compaction after tombstones have expired'(pair) {
    await write(pair, 'no-tombstones', 0)
    await compact(pair, 'no-tombstones', 'ngslazcd')
  },
}
