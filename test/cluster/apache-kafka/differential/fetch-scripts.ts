// SPDX-License-Identifier: Apache-2.0
// Fetching, listing offsets, and removing records by request and by retention.
import { SENT_MS, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import type { Pair } from './pair.ts'
import { KEPT, sendOnce } from './produce-scripts.ts'
import { fetchFrom, produce, request, type Scripts, UNKNOWN_ID, without } from './raw-requests.ts'

export const OFFSET_SPECS = ['earliest', 'latest', 'maxTimestamp', 'earliestLocal', 'latestTiered']

export interface Read {
  readonly records: readonly { readonly offset: number; readonly key: string; readonly value: string | null }[]
}

/** Three batches of three records in partition 0, with timestamps that go back and repeat. Partition 1 stays empty. */
export async function fill(pair: Pair, topic: string): Promise<void> {
  await pair.createTopic(topic, 2, KEPT)
  for (const times of [
    [10, 30, 20],
    [50, 90, 90],
    [40, 90, 60],
  ])
    await pair.step('request', produce(topic, sentBatch(times.map((time) => ({ value: 'v'.repeat(50), timeMs: SENT_MS + time })))))
}

export const FETCH_SCRIPTS: Scripts = {
  async fetching(pair) {
    const topic = 'fetch'
    await fill(pair, topic)
    for (const offset of [-1, 0, 4, 8, 9, 10])
      for (const isolationLevel of [0, 1]) await pair.step('fetch', fetchFrom(topic, offset, {}, { isolationLevel }))
    for (const version of [4, 5, 7, 11]) await pair.step('fetch', fetchFrom(topic, 7, {}, { version }))
    for (const bytes of [0, 1, 300, 500]) {
      await pair.step('fetch', fetchFrom(topic, 0, { partitionMaxBytes: bytes }))
      await pair.step('fetch', fetchFrom(topic, 0, {}, { maxBytes: bytes }))
    }
    for (const partition of [
      { partition: 1 },
      { partition: 2 },
      { partition: -1 },
      { currentLeaderEpoch: 0 },
      { currentLeaderEpoch: 3 },
      { lastFetchedEpoch: 0 },
    ])
      await pair.step('fetch', fetchFrom(topic, 0, partition))
    await pair.step('fetch', fetchFrom(topic, 0, {}, { minBytes: 1 << 20, maxWaitMs: 200 }))
    await pair.step('fetch', fetchFrom(topic, 0, {}, { topics: [] }))
    for (const name of ['fetch-unknown', 'fetch bad']) await pair.step('fetch', fetchFrom(name, 0))
    const ids = await pair.both<string>('topicId', { name: topic })
    const byId = (topicId: string, version: number) =>
      request('FETCH', version, { topics: [{ topicId, partitions: [{ fetchOffset: 8, partitionMaxBytes: 1000 }] }] })
    for (const version of [13, 17]) await pair.step('fetch', (side) => byId(ids[side], version), { view: without('topicId') })
    await pair.step('fetch', byId(UNKNOWN_ID, 17))

    const waiting = pair.step('fetch', fetchFrom(topic, 9, {}, { minBytes: 1, maxWaitMs: 20_000 }))
    await pair.step('request', produce(topic, sentBatch(['awaited'])))
    await waiting
    for (const reset of ['none', 'earliest', 'latest'])
      await pair.step('read', { partition: `${topic}-0`, from: 99, properties: { 'auto.offset.reset': reset } })
  },

  async 'fetch sessions'(pair) {
    const topic = 'sessions'
    await fill(pair, topic)
    await pair.step('fetch', fetchFrom(topic, 9, {}, { sessionId: 12_345, sessionEpoch: 1 }))
    await pair.step('fetch', fetchFrom(topic, 9, {}, { sessionId: 12_345, sessionEpoch: -1 }))
    await pair.step<{ sessionId: number }>('fetch', fetchFrom(topic, 9, {}, { sessionEpoch: 0 }), {
      view: ({ sessionId }) => sessionId !== 0,
    })
  },

  async 'listing offsets'(pair) {
    const topic = 'list'
    await fill(pair, topic)
    const partitions = [`${topic}-0`, `${topic}-1`]
    const specs = [...OFFSET_SPECS, 0, ...[10, 11, 25, 31, 55, 90, 91].map((time) => SENT_MS + time)]
    const list = (version: number, name: string, ...partitions: readonly object[]) =>
      pair.step('request', request('LIST_OFFSETS', version, { replicaId: -1, topics: [{ name, partitions }] }))
    for (const version of [1, 4, 6, 7, 8, 9, 11])
      for (const timestamp of [-1, -3, -4, -5, -6, -9]) await list(version, topic, { timestamp })
    for (const before of [0, 2, 5, 8, -1]) {
      await pair.step('deleteRecords', { partition: partitions[0], before })
      // Offset 4 has the highest timestamp, which Kafka finds even after its deletion.
      for (const spec of specs.filter((one) => one !== 'maxTimestamp' || before === 0 || before === 2))
        pair.compare(`${spec} after deleting before ${before}`, await pair.both('listOffsets', { partitions, spec }))
    }
    await list(9, topic, { timestamp: -1, partitionIndex: 9 })
    await list(9, topic, { timestamp: -1, currentLeaderEpoch: 3 })
    await list(9, 'list-unknown', { timestamp: -1 })
    for (const partition of [0, 1, 9])
      for (const leaderEpoch of [-1, 0])
        await pair.step(
          'request',
          request('OFFSET_FOR_LEADER_EPOCH', 4, { replicaId: -1, topics: [{ topic, partitions: [{ partition, leaderEpoch }] }] }),
        )
  },

  async 'deleting records'(pair) {
    const topic = 'trim'
    await fill(pair, topic)
    const remove = (name: string, partitionIndex: number, offset: number) =>
      pair.step(
        'request',
        request('DELETE_RECORDS', 2, { timeoutMs: 10_000, topics: [{ name, partitions: [{ partitionIndex, offset }] }] }),
      )
    for (const offset of [-2, 10, 4, 2, 4]) await remove(topic, 0, offset)
    for (const offset of [0, 1, -1]) await remove(topic, 1, offset)
    await remove(topic, 2, 0)
    await remove('trim-unknown', 0, 0)
    for (const offset of [3, 4]) await pair.step('fetch', fetchFrom(topic, offset))
    await pair.step('read', { partition: `${topic}-0` })
    await remove(topic, 0, -1)
    await pair.step('request', produce(topic, sentBatch(['after'])))
    await pair.step('read', { partition: `${topic}-0` })
    for (const [index, policy] of ['compact', 'compact,delete'].entries()) {
      await pair.createTopic(`trim-${index}`, 1, { ...KEPT, 'cleanup.policy': policy })
      await pair.step('request', produce(`trim-${index}`, sentBatch([{ key: 'k', value: 'v' }])))
      await remove(`trim-${index}`, 0, 1)
    }
  },

  async retention(pair) {
    await pair.createTopic('expiring', 1, { 'retention.ms': 500 })
    await sendOnce(pair, 'expiring', [{ topic: 'expiring', value: 'v' }])
    const isEmpty = ({ records }: Read) => records.length === 0
    await pair.eventually('read', { partition: 'expiring-0' }, { until: isEmpty, timeoutMs: 40_000 })
    await sendOnce(pair, 'expiring', [{ topic: 'expiring', value: 'v' }])
  },
}
