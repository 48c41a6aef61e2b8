// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { NodeCompression } from '#runtime'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { ProduceService } from '../../../../../src/protocol/kafka/produce/produce-service.ts'
import { BATCH_AT, BATCH_ATTRIBUTE } from '../../../../../src/protocol/kafka/record/kafka-batch.ts'
import { ENOUGH_MEMORY } from '../../../../sim/port/memory.ts'
import { SimMetrics } from '../../../../sim/port/metrics.ts'
import { scopeRig } from '../../../broker/client/scope-rig.ts'
import { HandClock } from '../../../hand-clock.ts'
import { FakeShardStore } from '../../../messaging/shard-store-fake.ts'
import { FakeCaller, FakeLogs, NO_SHARED_PARTITIONS, settled } from '../record/fake-logs.ts'
import { changed, messagesIn, sentBatch } from '../record/sent-batch.ts'

const { none, notEnoughReplicas, requestTimedOut } = KAFKA_ERROR
const TIMEOUT_MS = 30_000

function rig(filter?: string, table = {}) {
  const clock = new HandClock()
  const logs = new FakeLogs(filter)
  const caller = new FakeCaller()
  const topicLogs = new FakeShardStore()
  const { open, alarms } = scopeRig(clock, table, topicLogs)
  const alarm = alarms.disk
  caller.scope = open('kafka')
  /** The duration of each append. */
  const cost = { ms: 0 }
  const liveness = { hasMetadata: true }
  /** Values that were handed to the logs, in order. */
  const appended: (string | null)[] = []
  const answers: ((outcome: AppendOutcome) => void)[] = []
  const timeoutsMs: number[] = []
  const waits: { resolve(): void; reject(error: Error): void }[] = []
  const wait = (): Promise<void> => new Promise((resolve, reject) => waits.push({ resolve, reject }))
  const append = (_log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void => {
    const cursor = new RecordCursor()
    cursor.reset(RecordBatch.parse(batch.bytes))
    cursor.next()
    appended.push(...messagesIn(batch.bytes.subarray(cursor.payloadStart, cursor.end)).map(({ value }) => value))
    answers.push(done)
    timeoutsMs.push(batch.appendTimeoutMs)
    clock.nowMs += cost.ms
  }
  const makeLog = (index: number): LogId => {
    logs.logs.set(index, { first: 0, end: 0, batches: [] })
    return index
  }
  makeLog(0)
  const service = new ProduceService({
    ports: { clock, compression: new NodeCompression(), memory: ENOUGH_MEMORY, metrics: new SimMetrics() },
    store: { append, extent: logs.extent },
    shared: NO_SHARED_PARTITIONS,
    topics: { ...logs, isExternal: () => false, upToDate: wait, createLog: (_topic, index) => wait().then(() => makeLog(index)) },
    traffic: { note: () => undefined },
    liveness,
    replicatedBytesMax: () => Number.POSITIVE_INFINITY,
    transactions: { addPartitions: () => assert.fail('no transaction is admitted') },
  })
  /** Resolves with the error code. */
  const send = async (
    records: Buffer,
    { index = 0, name = 'orders', acks = -1, transactionalId = null as string | null, version = 11 } = {},
  ): Promise<number | undefined> => {
    const bytes = Buffer.from(records)
    const request = { transactionalId, acks, timeoutMs: TIMEOUT_MS, topics: [{ name, partitions: [{ index, records: bytes }] }] }
    // Simulates the next request overwriting the same buffer.
    const call = { ...caller.call(version), releaseBytes: () => void bytes.fill(0xff) }
    return (await service.answer(request, call))?.topics[0]?.partitions[0]?.error
  }
  const answerAll = async (outcome: AppendOutcome = { kind: 'appended', basePosition: 0 }): Promise<void> => {
    await settled(clock)
    for (const done of answers.splice(0)) done(outcome)
  }
  return {
    topicLogs,
    service,
    cost,
    clock,
    logs,
    caller,
    alarm,
    standing: liveness,
    appended,
    answers,
    timeoutsMs,
    waits,
    makeLog,
    send,
    answerAll,
  }
}

const numbered = (sequence: number, epoch = 0): Buffer => sentBatch([String(sequence)], { producer: 5, epoch, sequence })

test('a batch does not overtake one that was queued while the log was being created', async () => {
  const { clock, send, appended, waits, makeLog, answerAll } = rig()
  const first = send(sentBatch(['first']), { index: 1 })
  await settled(clock)
  makeLog(1)
  const second = send(sentBatch(['second']), { index: 1 })
  const third = send(sentBatch(['third']), { index: 2 })
  await settled(clock)
  assert.deepEqual([appended, waits.length], [[], 2], 'both logs are being made')
  for (const { resolve } of waits.reverse()) resolve()
  await answerAll()
  assert.deepEqual(await Promise.all([first, second, third]), [none, none, none])
  assert.deepEqual([appended, clock.timerCount], [['first', 'second', 'third'], 0])
})

test('a producer is told that there is no such partition only when the node is up to date', async () => {
  const { clock, logs, send, waits, makeLog, answerAll } = rig()
  const sent = [send(sentBatch(['a']), { index: 3 }), send(sentBatch(['b']), { index: 4 }), send(sentBatch(['c']), { name: 'other' })]
  await settled(clock)
  logs.topic = logs.topic && { ...logs.topic, partitionCount: 4 }
  makeLog(3)
  waits[0]?.resolve()
  waits[1]?.resolve()
  waits[2]?.reject(new PlatformError(ERROR_CODES.notReady, 'no leader'))
  await answerAll()
  assert.deepEqual(await Promise.all(sent), [none, KAFKA_ERROR.unknownTopicOrPartition, notEnoughReplicas])
})

test('batches in flight behind a rejected one are retriable, and a persistent sequence gap is out of order', async () => {
  const { clock, send, answers, answerAll } = rig()
  const gap: AppendOutcome = { kind: 'rejected', reason: 'sequence' }
  const inFlight = [99, 100, 101].map((sequence) => send(numbered(sequence)))
  await settled(clock)
  answers.shift()?.({ kind: 'rejected', reason: 'busy' })
  await answerAll(gap)
  assert.deepEqual(await Promise.all(inFlight), new Array(3).fill(notEnoughReplicas))
  let code: number | undefined = notEnoughReplicas
  for (let attempt = 0; attempt < 10 && code === notEnoughReplicas; attempt++) {
    const again = send(numbered(100))
    await answerAll(gap)
    code = await again
  }
  assert.equal(code, KAFKA_ERROR.outOfOrderSequenceNumber)
})

test('batches after a failed one are rejected until it is resent', async () => {
  const { send, appended, answerAll } = rig()
  const first = send(numbered(0))
  await answerAll({ kind: 'rejected', reason: 'busy' })
  assert.deepEqual([await first, await send(numbered(1)), await send(numbered(2))], new Array(3).fill(notEnoughReplicas))
  const again = [0, 1, 2].map((sequence) => send(numbered(sequence)))
  await answerAll()
  assert.deepEqual(
    [await Promise.all(again), appended],
    [
      [none, none, none],
      ['0', '0', '1', '2'],
    ],
  )
})

test('a producer that continued on another node or restarted is not rejected forever', async () => {
  const { send, appended, answerAll } = rig()
  void send(numbered(0))
  await answerAll({ kind: 'unknown' })
  for (let attempt = 0; attempt < 5; attempt++) void send(numbered(100))
  await answerAll({ kind: 'rejected', reason: 'too-large' })
  void send(numbered(200, 1))
  await answerAll()
  assert.deepEqual(appended, ['0', '100', '200'])
})

test('no batch overtakes a refused one at the home of a memory partition, however many are in flight', async () => {
  const { logs, send, appended, answerAll } = rig()
  logs.topic = logs.topic && { ...logs.topic, isInMemory: true }
  void send(numbered(0))
  await answerAll({ kind: 'unknown' })
  const sequences = [100, 101, 102, 103, 104]
  for (const expected of [notEnoughReplicas, none]) {
    const inFlight = sequences.map((sequence) => send(numbered(sequence)))
    await answerAll()
    assert.deepEqual(await Promise.all(inFlight), new Array(sequences.length).fill(expected))
  }
  assert.deepEqual(appended, ['0', ...sequences.map(String)])
})

test('while an alarm is raised batches wait, until it is lifted or their time is up', async () => {
  const { clock, alarm, caller, send, appended, answerAll } = rig()
  alarm.raise()
  const early = send(sentBatch(['early']))
  clock.pass(TIMEOUT_MS - 1)
  const late = send(sentBatch(['late']))
  clock.pass(1)
  assert.equal(await early, requestTimedOut)
  await settled(clock)
  assert.deepEqual(appended, [])
  alarm.clear()
  await answerAll()
  assert.deepEqual([await late, appended, caller.onClosed.size], [none, ['late'], 0])
})

test('log errors and timeouts map to error codes that clients handle correctly', async () => {
  const { clock, send, answerAll } = rig()
  const outcomes: readonly (readonly [AppendOutcome, number])[] = [
    [{ kind: 'unknown' }, requestTimedOut],
    [{ kind: 'rejected', reason: 'stopping' }, notEnoughReplicas],
    [{ kind: 'rejected', reason: 'too-large' }, KAFKA_ERROR.messageTooLarge],
    [{ kind: 'rejected', reason: 'removed' }, KAFKA_ERROR.unknownTopicOrPartition],
    [{ kind: 'rejected', reason: 'sequence' }, KAFKA_ERROR.outOfOrderSequenceNumber],
    [{ kind: 'rejected', reason: 'producer-epoch' }, KAFKA_ERROR.invalidProducerEpoch],
  ]
  for (const [outcome, code] of outcomes) {
    const sent = send(sentBatch(['a']))
    await answerAll(outcome)
    assert.equal(await sent, code)
  }
  const unanswered = send(sentBatch(['a']))
  clock.pass(TIMEOUT_MS)
  assert.equal(await unanswered, requestTimedOut)
})

test('nothing is stored for a view, without permission, with wrong acks, or by a node that is cut off', async () => {
  assert.equal(await rig('sensors/#').send(sentBatch(['a'])), KAFKA_ERROR.policyViolation)
  const { send, caller, standing, appended, waits } = rig()
  assert.equal(await send(sentBatch(['a']), { acks: 2 }), KAFKA_ERROR.invalidRequiredAcks)
  standing.hasMetadata = false
  assert.equal(await send(sentBatch(['a'])), KAFKA_ERROR.notLeaderOrFollower)
  assert.equal(await send(sentBatch(['a']), { index: 1 }), KAFKA_ERROR.notLeaderOrFollower)
  standing.hasMetadata = true
  caller.isAllowed = false
  assert.equal(await send(sentBatch(['a']), { index: 1 }), KAFKA_ERROR.topicAuthorizationFailed)
  assert.deepEqual([appended, waits], [[], []])
})

test('nothing is stored in a topic that is still being copied', async () => {
  const { send, logs, appended } = rig()
  Object.assign(logs.topic ?? {}, { unfinished: 'read-only' })
  assert.deepEqual([await send(sentBatch(['a'])), appended], [KAFKA_ERROR.policyViolation, []])
})

test('with acks=0 there is no answer, and a failure ends the connection', async () => {
  const { send, caller, answerAll } = rig()
  const stored = send(sentBatch(['a']), { acks: 0 })
  await answerAll()
  assert.deepEqual([await stored, caller.isClosed], [undefined, false])
  assert.deepEqual([await send(Buffer.from('no batch'), { acks: 0 }), caller.isClosed], [undefined, true])
})

test('a request with many costly batches lets others run between them, and is not overtaken', async () => {
  const { service, cost, clock, caller, send, appended } = rig()
  cost.ms = 4
  const partitions = [...'abc'].map((value) => ({ index: 0, records: sentBatch([value]) }))
  void service.answer({ transactionalId: null, acks: -1, timeoutMs: TIMEOUT_MS, topics: [{ name: 'orders', partitions }] }, caller.call(11))
  void send(sentBatch(['d']))
  await settled(clock)
  assert.deepEqual(appended, ['a', 'b'])
  clock.pass(0)
  await settled(clock)
  assert.deepEqual(appended, ['a', 'b', 'c', 'd'])
})

test('a transactional batch needs a transactional id', async () => {
  const { send, appended } = rig()
  const records = changed(numbered(0), (batch) => batch.writeUInt16BE(BATCH_ATTRIBUTE.transactional, BATCH_AT.attributes))
  assert.equal(await send(records), KAFKA_ERROR.transactionalIdAuthorizationFailed)
  assert.deepEqual(appended, [])
})

test('a batch for a partition outside its transaction is abortable in Produce version 11', async () => {
  const records = changed(numbered(0), (batch) => batch.writeUInt16BE(BATCH_ATTRIBUTE.transactional, BATCH_AT.attributes))
  const errorIn = async (version: number) => {
    const { send, answerAll } = rig()
    const error = send(records, { transactionalId: 'app', version })
    await answerAll({ kind: 'rejected', reason: 'transaction-state' })
    return await error
  }
  assert.deepEqual([await errorIn(10), await errorIn(11)], [KAFKA_ERROR.invalidTxnState, KAFKA_ERROR.transactionAbortable])
})

test('an append receives the remaining timeout of its request', async () => {
  const { clock, alarm, send, timeoutsMs, answerAll } = rig()
  alarm.raise()
  void send(sentBatch(['a']))
  clock.pass(4_000)
  alarm.clear()
  await answerAll()
  assert.deepEqual(timeoutsMs, [TIMEOUT_MS - 4_000])
})

const validating = (action: string) => ({
  topic: [{ filter: 'orders', schema: 's', on_invalid: action }],
})

for (const [action, error, stored] of [
  ['reject', KAFKA_ERROR.invalidRecord, []],
  ['drop', none, ['a', null]],
  ['count', none, ['a', 'bad', null]],
] as const)
  test(`on_invalid = ${action} applies to one bad record among good ones and tombstones`, async () => {
    const { send, appended, answerAll } = rig(undefined, validating(action))
    const sent = send(sentBatch(['a', 'bad', { key: 'k', value: null }]))
    await answerAll()
    assert.deepEqual([await sent, appended], [error, stored])
  })

test('a batch waits for a missing schema, and a null value without a key is no tombstone', async () => {
  const { send, appended, answerAll } = rig(undefined, { topic: [{ filter: 'orders', schema: 'missing', on_invalid: 'drop' }] })
  const sent = [send(sentBatch(['a'])), send(sentBatch([{ value: null }]))]
  await answerAll()
  assert.deepEqual([await Promise.all(sent), appended], [[notEnoughReplicas, notEnoughReplicas], []])
})

test('a batch is not stored unless its dead letters are', async () => {
  const { clock, send, appended, answerAll, topicLogs } = rig(undefined, validating('dead-letter'))
  const attempt = async (outcome: AppendOutcome) => {
    const sent = send(sentBatch(['bad', 'a']))
    await settled(clock)
    const letter = topicLogs.appends.shift()
    assert.deepEqual([letter?.batch.topics, appended], [['$dlq/schema/s'], []])
    letter?.done(outcome)
    await answerAll()
    return [await sent, appended]
  }
  assert.deepEqual(await attempt({ kind: 'unknown' }), [notEnoughReplicas, []])
  assert.deepEqual(await attempt({ kind: 'appended', basePosition: 0 }), [none, ['a']])
})
