// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LoopShare } from '#base/async/loop-share'
import { Slicer } from '#base/async/slicer'
import { CACHE_IDLE_MS } from '#base/collection/idle-keys'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ReadRequest } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { encodeMessageProperties } from '#contract/record/message-properties'
import { ATTRIBUTE } from '#contract/record/record-batch'
import { ViewScanner } from '#messaging'
import { NO_UUID } from '../../../../../src/protocol/kafka/codec/field.ts'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { BrokerLossNotifier } from '../../../../../src/protocol/kafka/fetch/broker-loss-notifier.ts'
import { DelayedFetches } from '../../../../../src/protocol/kafka/fetch/delayed-fetches.ts'
import { FetchService } from '../../../../../src/protocol/kafka/fetch/fetch-service.ts'
import { PartitionEnds } from '../../../../../src/protocol/kafka/fetch/partition-ends.ts'
import { PartitionFetch } from '../../../../../src/protocol/kafka/fetch/partition-fetch.ts'
import { PartitionLookup } from '../../../../../src/protocol/kafka/fetch/partition-lookup.ts'
import { PartitionReader } from '../../../../../src/protocol/kafka/fetch/partition-reader.ts'
import { emptiedBatch } from '../../../../../src/protocol/kafka/record/compact-batch.ts'
import { ViewBatches } from '../../../../../src/protocol/kafka/record/view-batches.ts'
import { SimMetrics } from '../../../../sim/port/metrics.ts'
import { HandClock } from '../../../hand-clock.ts'
import { FakeCaller, FakeLogs, NO_HOMES, NO_SHARED_PARTITIONS, RULES, settled, storedBatch } from '../record/fake-logs.ts'
import { batchesIn, messagesIn, sentBatch } from '../record/sent-batch.ts'

const WAIT_MS = 500
const KIB = 1024

const epochs = { at: () => 0, check: () => undefined }

function rig(filter?: string) {
  const clock = new HandClock(1000)
  const logs = new FakeLogs(filter)
  const caller = new FakeCaller()
  const metrics = new SimMetrics()
  const node = { hasMetadata: true, catchUp: async (_logs: readonly number[]): Promise<void> => {} }
  const topics = { ...logs, upToDate: async () => {} }
  const waiters = new DelayedFetches({ ...logs, shared: NO_SHARED_PARTITIONS }, logs)
  const brokers = { live: [1, 2], changed: (): void => {}, watch: (changed: () => void) => void Object.assign(brokers, { changed }) }
  const service = new FetchService({
    ...{ clock, metrics, memory: {}, topics, waiters, epochs, share: new LoopShare(clock) },
    ends: new PartitionEnds(
      {
        offsetsOf: (log) => ({ ...logs.extent(log), stableEnd: logs.extent(log).end }),
        shared: NO_SHARED_PARTITIONS,
        catchUp: (asked) => node.catchUp(asked),
        endOfMatching: async (log) => logs.extent(log).end,
      },
      topics,
      new ViewScanner(clock, logs),
      { isUnavailable: () => false },
      NO_HOMES,
    ),
    reader: new PartitionReader(clock, logs, NO_SHARED_PARTITIONS, new ViewBatches(clock), epochs),
    brokers: { withListener: () => ({ self: 1, live: [1, 2], rackOf: (broker) => `zone-${broker}` }) },
    partitions: { replicaSetOf: () => ({ leader: 1, replicas: [1, 2] }) },
    losses: new BrokerLossNotifier(clock, brokers, waiters),
    lookup: new PartitionLookup(topics, node, new Slicer(clock), () => true),
  })
  /** `offsets`: by partition. `result` is undefined while the fetch waits. */
  const begin = (
    offsets: readonly number[],
    {
      bytesMin = 1,
      bytesMax = 1 << 30,
      partitionBytesMax = 1 << 30,
      version = 12,
      waitMsMax = WAIT_MS,
      sessionEpoch = -1,
      isolation = 0,
      rack = '',
    } = {},
  ) => {
    const unset = { leaderEpoch: -1, lastFetchedEpoch: -1, firstOffset: -1 }
    const partitions = offsets.map((offset, index) => ({ index, offset, bytesMax: partitionBytesMax, ...unset }))
    const plain = { replica: -1, isolation, session: 0, sessionEpoch, forgotten: [], rack }
    const request = {
      ...plain,
      waitMsMax,
      bytesMin,
      bytesMax,
      topics: offsets.length === 0 ? [] : [{ name: 'orders', id: NO_UUID, partitions }],
    }
    const answer = service.answer(request, caller.call(version)).then(({ topics }) => topics[0]?.partitions ?? [])
    return async () => {
      await settled(clock)
      return await Promise.race([answer, undefined])
    }
  }
  const produce = (log: number, ...values: string[]): void => logs.add(log, storedBatch('orders', sentBatch(values), 0))
  const publish = (payload: string, { attributes = 1, expiryMs = 0, properties = {}, count = 1 } = {}): void => {
    const builder = new RecordBatchBuilder()
    const all = attributes | ATTRIBUTE.headers | (expiryMs === 0 ? 0 : ATTRIBUTE.expiry)
    const bytes = Buffer.from(payload)
    for (let left = count; left > 0; left--)
      builder.append(builder.topic('sensors/1'), all, 0, expiryMs, -1, encodeMessageProperties(properties), bytes, 0, bytes.length)
    logs.add(0, builder.build(), 77)
  }
  const waiting = (): number => metrics.value('robustmq_kafka_fetches_waiting')
  return { clock, logs, caller, node, brokers, waiters, begin, produce, publish, waiting }
}

type Partitions = Awaited<ReturnType<ReturnType<ReturnType<typeof rig>['begin']>>>
const offsetsOf = (partitions: Partitions) => partitions?.map(({ records }) => messagesIn(records).map(({ offset }) => offset))
const errorsOf = (partitions: Partitions) => partitions?.map(({ error }) => error)

test('a consumer gets whole batches with their offsets, and the bytes in the log stay as they are', async () => {
  const { logs, begin, produce } = rig()
  for (const size of [1, 20 * KIB, 1, 1, 20 * KIB]) produce(0, 'a', 'b'.repeat(size))
  const stored = () => logs.logs.get(0)?.batches.map(({ bytes }) => Buffer.from(bytes))
  const before = stored()
  const partitions = await begin([3])()
  assert.deepEqual(offsetsOf(partitions), [[2, 3, 4, 5, 6, 7, 8, 9]])
  assert.deepEqual([partitions?.[0]?.highWatermark, partitions?.[0]?.lastStableOffset, stored()], [10, 10, before])
})

test('a consumer in the rack of another replica is sent there at once, without records', async () => {
  const { begin, produce } = rig()
  produce(0, 'a')
  const answerFor = async (rack: string, offset: number) =>
    (await begin([offset], { rack })())?.map(({ preferredReplica, highWatermark, records }) => [
      preferredReplica,
      highWatermark,
      messagesIn(records).length,
    ])
  for (const offset of [0, 1]) assert.deepEqual(await answerFor('zone-2', offset), [[2, 1, 0]])
  for (const rack of ['zone-1', 'unknown', '']) assert.deepEqual(await answerFor(rack, 0), [[-1, 1, 1]])
})

test('after a broker is lost, a fetch in the kafkajs version gets one leader-change error', async () => {
  const { clock, brokers, begin, produce } = rig()
  produce(0, 'a')
  const errorAt = async (version: number) => errorsOf(await begin([0], { version })())?.[0]
  const change = (...live: number[]): void => Object.assign(brokers, { live }).changed()
  change(1, 2, 3)
  assert.equal(await errorAt(11), 0)
  change(1, 3)
  assert.deepEqual([await errorAt(12), await errorAt(11), await errorAt(11)], [0, KAFKA_ERROR.notLeaderOrFollower, 0])
  change(1)
  clock.pass(15_000)
  assert.equal(await errorAt(11), 0)
})

test('a waiting kafkajs fetch learns of a lost broker immediately, and no fetch does after that broker returns', async () => {
  const { brokers, begin, produce } = rig()
  const change = (...live: number[]): void => Object.assign(brokers, { live }).changed()
  produce(0, 'a')
  const [waiting, ofOtherClient] = [begin([1], { version: 11 }), begin([1])]
  assert.equal(await waiting(), undefined)
  change(1)
  assert.deepEqual([errorsOf(await waiting()), await ofOtherClient()], [[KAFKA_ERROR.notLeaderOrFollower], undefined])
  change(1, 2)
  change(1)
  change(1, 2)
  assert.deepEqual(errorsOf(await begin([0], { version: 11 })()), [0])
})

test('a fetch with the defaults of kafkajs waits half a second, and any other as long as it asks', async () => {
  const { clock, begin } = rig()
  const defaults = { version: 11, waitMsMax: 5000 }
  const results = [{}, { version: 12 }, { waitMsMax: 4000 }, { bytesMin: 2 }].map((other) => begin([0], { ...defaults, ...other }))
  await settled(clock)
  clock.pass(500)
  assert.deepEqual((await Promise.all(results.map((result) => result()))).map(offsetsOf), [[[]], undefined, undefined, undefined])
})

test('the fetch with which a Java consumer closes is answered at once, and others without partitions wait', async () => {
  const { begin } = rig()
  const results = [
    begin([], { version: 15 }),
    begin([0], { version: 15 }),
    begin([], { version: 15, sessionEpoch: 0 }),
    begin([], { version: 11 }),
  ]
  assert.deepEqual(await Promise.all(results.map((result) => result())), [[], undefined, undefined, undefined])
})

test('a fetch waits until it has min_bytes, also from partitions that have no log yet', async () => {
  const { clock, caller, begin, produce, waiting } = rig()
  const result = begin([0, 0], { bytesMin: 2 * KIB })
  assert.deepEqual([await result(), waiting()], [undefined, 1])
  produce(1, 'a'.repeat(KIB))
  assert.equal(await result(), undefined)
  produce(1, 'b'.repeat(KIB))
  assert.deepEqual(offsetsOf(await result()), [[], [0, 1]])
  assert.deepEqual([waiting(), clock.timerCount, caller.onClosed.size], [0, 0, 0])
})

test('a fetch returns the available data on timeout or disconnect, even without partitions', async () => {
  const { clock, caller, begin, produce, waiting } = rig()
  produce(0, 'a')
  const [some, none] = [begin([0], { bytesMin: KIB }), begin([])]
  await settled(clock)
  clock.pass(WAIT_MS - 1)
  assert.deepEqual([await some(), await none()], [undefined, undefined])
  clock.pass(1)
  assert.deepEqual([offsetsOf(await some()), await none()], [[[0]], []])
  const left = begin([1])
  await settled(clock)
  caller.close()
  assert.deepEqual([offsetsOf(await left()), waiting(), clock.timerCount], [[[]], 0, 0])
})

test('only the first batch of a response may exceed a limit, and partitions take turns being first', async () => {
  const { begin, produce } = rig()
  for (const log of [0, 0, 0, 1, 1, 2]) produce(log, 'x'.repeat(KIB))
  assert.deepEqual(offsetsOf(await begin([0, 0, 0], { partitionBytesMax: 2.5 * KIB })()), [[0, 1], [0, 1], [0]])
  assert.deepEqual(offsetsOf(await begin([0, 0, 0], { bytesMax: 4.5 * KIB })()), [[0, 1, 2], [0], []])
  assert.deepEqual(offsetsOf(await begin([0, 0, 0], { bytesMax: 0 })()), [[], [], [0]])
  assert.deepEqual(offsetsOf(await begin([0, 0, 0], { partitionBytesMax: 1, bytesMin: 9 * KIB })()), [[0], [], []])
  assert.deepEqual(offsetsOf(await begin([0, 0, 0], { bytesMax: 1 })()), [[], [0], []])
})

test('concurrent responses shrink to keep their total memory bounded', async () => {
  const { begin, produce } = rig()
  for (let count = 0; count < 400; count++) produce(0, 'x'.repeat(60 * KIB))
  const mebibytesOf = (partitions: Partitions): number =>
    [partitions?.[0]?.records].flat().reduce((sum, piece) => sum + (piece?.length ?? 0), 0) / KIB ** 2
  let sum = 0
  for (const result of Array.from({ length: 40 }, () => begin([0]))) sum += mebibytesOf(await result())
  assert.ok(sum > 100 && sum < 132, `${sum} MiB`)
  assert.equal(Math.round(mebibytesOf(await begin([0])())), 16)
})

test('an offset beyond the end is out of range only when the node has caught up', async () => {
  const { logs, node, begin, produce } = rig()
  node.catchUp = async () => (logs.logs.has(0) ? undefined : produce(0, 'a', 'b'))
  const partitions = await begin([1, 1])()
  assert.deepEqual(
    [errorsOf(partitions), offsetsOf(partitions)],
    [
      [0, KAFKA_ERROR.offsetOutOfRange],
      [[0, 1], []],
    ],
  )
  node.catchUp = () => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader'))
  assert.deepEqual(errorsOf(await begin([5])()), [KAFKA_ERROR.notLeaderOrFollower])
})

test('a log that does not answer fails only its own partitions', async () => {
  const { node, begin, produce } = rig()
  for (const partition of [0, 1]) produce(partition, 'a')
  node.catchUp = (logs) => (logs.includes(0) ? Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader')) : Promise.resolve())
  assert.deepEqual(errorsOf(await begin([5, 5])()), [KAFKA_ERROR.notLeaderOrFollower, KAFKA_ERROR.offsetOutOfRange])
})

test('a consumer that retention overtakes during a fetch gets an error, and skips nothing', async () => {
  const { logs, begin, produce } = rig()
  for (const value of 'abcd') produce(0, value)
  logs.onRead = () => Object.assign(logs.logs.get(0) ?? {}, { first: logs.reads.length === 1 ? 0 : 3 })
  assert.deepEqual(offsetsOf(await begin([0])()), [[0]])
  assert.deepEqual(errorsOf(await begin([1])()), [KAFKA_ERROR.offsetOutOfRange])
})

test('permissions, topic and node status are rechecked after a wait', async () => {
  const changes: readonly (readonly [(given: ReturnType<typeof rig>) => void, number])[] = [
    [({ caller }) => Object.assign(caller, { isAllowed: false }), KAFKA_ERROR.topicAuthorizationFailed],
    [({ logs }) => Object.assign(logs, { topic: undefined }), KAFKA_ERROR.unknownTopicOrPartition],
    [({ node }) => Object.assign(node, { hasMetadata: false }), KAFKA_ERROR.notLeaderOrFollower],
  ]
  for (const [change, code] of changes) {
    const given = rig()
    const waiting = given.begin([0, 0])
    assert.equal(await waiting(), undefined)
    change(given)
    given.produce(1, 'secret')
    for (const partitions of [await waiting(), await given.begin([0, 0])()])
      assert.deepEqual(
        [errorsOf(partitions), offsetsOf(partitions)],
        [
          [code, code],
          [[], []],
        ],
      )
  }
})

test('corruption is reported as a storage error', async () => {
  const { logs, begin, produce } = rig()
  produce(0, 'a')
  logs.onRead = () => {
    throw new PlatformError(ERROR_CODES.dataDamaged, 'a CRC is wrong')
  }
  assert.deepEqual(errorsOf(await begin([0])()), [KAFKA_ERROR.storageError])
})

test('a view shows the topic as key, properties as headers, and the removal of a retained message as a tombstone', async () => {
  const { begin, publish } = rig('sensors/#')
  publish('21.5', { properties: { userProperties: [['unit', 'C']], contentType: 'text/plain', isText: true, responseTopic: 'r' } })
  publish('', { attributes: 0 })
  publish('', { attributes: 2 | ATTRIBUTE.retain })
  const headers = ['unit=C', 'mqtt.qos=1', 'mqtt.payload_format=1', 'mqtt.content_type=text/plain', 'mqtt.response_topic=r']
  assert.deepEqual(messagesIn((await begin([0])())?.[0]?.records ?? null), [
    { offset: 0, timeMs: 77, key: 'sensors/1', value: '21.5', headers },
    { offset: 1, timeMs: 77, key: 'sensors/1', value: '', headers: ['mqtt.qos=0'] },
    { offset: 2, timeMs: 77, key: 'sensors/1', value: null, headers: ['mqtt.qos=2', 'mqtt.retain=1'] },
  ])
})

test('a view keeps to the limit of a partition although the stored batch is larger', async () => {
  const { begin, publish } = rig('sensors/#')
  publish('x'.repeat(KIB), { count: 200 })
  const [partition] = (await begin([0], { partitionBytesMax: 70 * KIB })()) ?? []
  assert.deepEqual([[...batchesIn(partition?.records ?? null)].length, partition?.highWatermark], [2, 200])
})

test('a view omits expired messages, including those expired since the last read, and ends at the last live one', async () => {
  const { clock, begin, publish } = rig('sensors/#')
  for (const expiryMs of [999, 0, 2000]) publish('a', { expiryMs })
  assert.deepEqual(offsetsOf(await begin([0])()), [[1, 2]])
  clock.pass(1000)
  const partitions = await begin([0])()
  assert.deepEqual([offsetsOf(partitions), partitions?.[0]?.highWatermark], [[[1]], 2])
  const [atEnd] = (await begin([2], { bytesMin: 0 })()) ?? []
  assert.deepEqual([atEnd?.records, atEnd?.highWatermark], [[], 2])
})

test('a run of expired messages too long for one fetch is skipped over several', async () => {
  const { clock, logs, begin, publish } = rig('sensors/#')
  for (let count = 0; count < 9; count++) publish('old', { expiryMs: 1 })
  publish('new')
  logs.onRead = () => clock.pass(WAIT_MS / 4)
  const answers = [await begin([0])(), await begin([0])(), await begin([0])()]
  assert.deepEqual(answers.map(offsetsOf), [[[]], [[]], [[9]]])
  assert.deepEqual([answers[0]?.[0]?.highWatermark, logs.reads.length], [10, 11], 'one read for each message, and one for the end')
})

test('the consumer of a view continues with a warning when retention has passed its offset', async (context) => {
  const { logs, caller, begin, publish } = rig('sensors/#')
  const warnings = context.mock.method(caller, 'refused').mock
  for (const payload of 'abc') publish(payload)
  Object.assign(logs.logs.get(0) ?? {}, { first: 2 })
  assert.deepEqual([offsetsOf(await begin([2])()), warnings.callCount()], [[[2]], 0])
  assert.deepEqual([offsetsOf(await begin([0])()), warnings.callCount()], [[[2]], 1])
})

test('a partition that ends in a gap, as after a restore, ends for consumers with its last message', async () => {
  const { clock, logs, begin, produce } = rig()
  produce(0, 'a', 'b')
  Object.assign(logs.logs.get(0) ?? {}, { end: 5 })
  const atGap = begin([2])
  assert.equal((await begin([0])())?.[0]?.highWatermark, 2)
  clock.pass(WAIT_MS)
  assert.equal((await atGap())?.[0]?.highWatermark, 2)
  produce(0, 'c')
  const later = await begin([2])()
  assert.deepEqual([offsetsOf(later), later?.[0]?.highWatermark], [[[5]], 6])
})

test('a waiting fetch asks the host of its log for prompt notice, again after each wake-up', async () => {
  const { logs, begin, produce } = rig()
  produce(0, 'a')
  const result = begin([1], { bytesMin: KIB })
  assert.deepEqual([await result(), logs.expected], [undefined, [0]])
  produce(0, 'b')
  assert.deepEqual([await result(), logs.expected], [undefined, [0, 0]])
})

test('records that the host has deleted are out of range, even before this node knows the new start', async () => {
  const { logs, begin, produce } = rig()
  for (const value of 'abc') produce(0, value)
  const { read } = logs
  Object.assign(logs, {
    read: (request: ReadRequest) => read({ ...request, from: Math.max(2, request.from) }),
    confirm: async () => Object.assign(logs.logs.get(0) ?? {}, { first: 2 }),
  })
  assert.deepEqual(errorsOf(await begin([0])()), [KAFKA_ERROR.offsetOutOfRange])
})

test('partitions are read concurrently once the first batch is taken, if their limits fit in the response', async () => {
  for (const [bytesMax, order] of [
    [3 * KIB, [0, 0, 1, 2, 1, 2]],
    [2 * KIB, [0, 0, 1, 1, 2, 2]],
  ] as const) {
    const { logs, begin, produce } = rig()
    for (const log of order) produce(log, 'a')
    assert.deepEqual(offsetsOf(await begin([0, 0, 0], { bytesMax, partitionBytesMax: KIB })())?.flat(), [0, 1, 0, 1, 0, 1])
    assert.deepEqual(
      logs.reads.map(({ log }) => log),
      order,
    )
  }
})

test('a read-committed response ends with a page that lacks the marker of an aborted transaction', async () => {
  const { logs, begin, produce } = rig()
  for (const value of ['a', 'b', 'c']) produce(0, value)
  logs.aborted = [{ producer: 1, first: 0, last: 1 }]
  assert.deepEqual(offsetsOf(await begin([0], { isolation: 1 })()), [[0]])
  assert.deepEqual(offsetsOf(await begin([1], { isolation: 1 })()), [[1, 2]])
})

test('a gap in a shared partition hides nothing in the other partitions of its log', async () => {
  const { clock, logs, caller } = rig()
  const topic = { name: 'orders', id: '1'.repeat(32), partitionCount: 2, filter: undefined, rules: RULES, shared: { set: '3', logs: 1 } }
  const stored = [[emptiedBatch(sentBatch(['invalid'])).payload], [sentBatch(['a']), sentBatch(['b'])]]
  const endOf = (index: number): number => stored[index]?.length ?? 0
  const shared: typeof NO_SHARED_PARTITIONS = {
    ...NO_SHARED_PARTITIONS,
    offsetsOf: (_log, { index }) => ({ first: 0, stableEnd: endOf(index), end: endOf(index), bytes: 0 }),
    read: async (_log, { index }, from) => ({
      batches: (stored[index] ?? []).map((payload, offset) => ({ payload, offset, count: 1, position: index + offset })).slice(from),
      next: endOf(index),
    }),
  }
  const topics = { logOf: () => 0 }
  const unused = (): never => assert.fail('the partitions are shared')
  const ends = new PartitionEnds(
    { shared, offsetsOf: unused, catchUp: unused, endOfMatching: unused },
    topics,
    new ViewScanner(clock, logs),
    { isUnavailable: () => false },
    NO_HOMES,
  )
  const reader = new PartitionReader(clock, logs, shared, new ViewBatches(clock), epochs)
  const deps = { clock, topics, ends, reader, share: new LoopShare(clock) }
  const fetched = async (index: number) => {
    const fetch = new PartitionFetch(deps, topic, { index, offset: 0, bytesMax: KIB }, { caller, isReadCommitted: false })
    await Promise.all([fetch.read({ takenBytes: 0, bytesMax: KIB }, Number.POSITIVE_INFINITY), settled(clock)])
    return messagesIn(fetch.pieces()).map(({ offset }) => offset)
  }
  assert.deepEqual([await fetched(0), await fetched(1)], [[], [0, 1]])
})

test('a view does not serve a cached batch for other records with the same start and count', () => {
  const views = new ViewBatches(new HandClock())
  const served = (...positions: number[]) => {
    const builder = new RecordBatchBuilder()
    for (const at of positions)
      builder.append(builder.topic('s/1'), 1 | ATTRIBUTE.headers, 0, 0, -1, encodeMessageProperties({}), Buffer.from(`${at}`), 0, 1, at)
    const batch = builder.build()
    batch.stamp(0, 77, 1)
    return messagesIn(views.of('view', 0, batch, 100).map(({ bytes }) => bytes)).map(({ value }) => value)
  }
  assert.deepEqual(served(0, 1), ['0', '1'])
  assert.deepEqual(served(0, 2), ['0', '2'])
})

test('converted batches leave the cache when they are no longer fetched', () => {
  const clock = new HandClock()
  const views = new ViewBatches(clock)
  const builder = new RecordBatchBuilder()
  builder.append(builder.topic('s/1'), 1 | ATTRIBUTE.headers, 0, 0, -1, encodeMessageProperties({}), Buffer.from('a'), 0, 1, 0)
  const batch = builder.build()
  batch.stamp(0, 77, 1)
  const served = (view: string) => views.of(view, 0, batch, 100)
  const [hot, cold] = [served('hot'), served('cold')]
  for (let round = 0; round < 2; round++) {
    clock.pass(CACHE_IDLE_MS)
    assert.equal(served('hot'), hot)
  }
  assert.notEqual(served('cold'), cold)
  assert.deepEqual(served('cold'), cold)
})
