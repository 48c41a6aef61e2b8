// SPDX-License-Identifier: Apache-2.0
// Batch delivery when the sink rejects records, is down, or is misconfigured.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { ConnectorStatus } from '../../../../src/connector/run/connector-status.ts'
import { Delivery } from '../../../../src/connector/run/delivery.ts'
import { Lane } from '../../../../src/connector/run/lane.ts'
import { LogProgress } from '../../../../src/connector/run/log-progress.ts'
import { StoredRecord } from '../../../../src/connector/run/stored-record.ts'
import { RecordError } from '../../../../src/connector/sink/record-error.ts'
import type { SinkRecord, WriteOutcome } from '../../../../src/connector/sink/sink.ts'
import { HandClock } from '../../hand-clock.ts'

const LOGGER: Logger = { log: () => {}, scope: () => LOGGER }
const FRAME = { cluster: 'c', decode: () => ({}) }

function recordsOf(count: number): readonly StoredRecord[] {
  const progress = new LogProgress(3, 0)
  const stored = { timeMs: 0, qos: 1, retain: false }
  return Array.from({ length: count }, (_, at) => new StoredRecord(FRAME, progress, at, 't', Buffer.from(`${at}`), Buffer.alloc(0), stored))
}

/** A sink that responds with `answer`, and the outcome of every record. `reach`: the result of its initial connectivity check. */
function setUp(answer: (records: readonly SinkRecord[]) => WriteOutcome | Error, reach?: () => Promise<WriteOutcome>) {
  const clock = new HandClock()
  const status = new ConnectorStatus('test', clock, LOGGER)
  const writes: string[] = []
  const letters: string[] = []
  const finished: string[] = []
  const sink = {
    write: async (records: readonly SinkRecord[]) => {
      writes.push(records.map(({ payload }) => payload.toString()).join(' '))
      const outcome = answer(records)
      if (outcome instanceof Error) throw outcome
      return outcome
    },
    close: async () => {},
    ...(reach && { reach }),
  }
  const delivery = new Delivery({
    scope: undefined,
    clock,
    random: { range: (_min, max) => max },
    sink,
    deadLetters: {
      add: async ({ payload }, reason) => {
        letters.push(`${payload}: ${reason}`)
        return true
      },
    },
    status,
    mayWrite: () => true,
    rate: Number.POSITIVE_INFINITY,
    finished: (records) => void finished.push(...records.map(({ payload }) => payload.toString())),
  })
  return { clock, standing: status, delivery, writes, letters, finished }
}

const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

it('a sink problem is reported before any record arrives, until it is fixed or a write succeeds', async () => {
  const outcomes: WriteOutcome[] = [{ kind: 'retry', reason: 'down' }, { kind: 'blocked', reason: 'wrong password' }, { kind: 'done' }]
  const reach = async (): Promise<WriteOutcome> => outcomes.shift() ?? { kind: 'done' }
  const { clock, standing, delivery } = setUp(() => ({ kind: 'done' }), reach)
  const reached = delivery.reach()
  await settled()
  assert.deepEqual([standing.trouble, standing.lastError?.message], ['retrying', 'down'])
  clock.pass(1000)
  await settled()
  assert.deepEqual([standing.trouble, standing.lastError?.message], ['blocked', 'wrong password'])
  delivery.wake()
  await reached
  assert.equal(standing.trouble, undefined)

  const other = setUp(
    () => ({ kind: 'done' }),
    async () => ({ kind: 'blocked', reason: 'no table' }),
  )
  const ended = other.delivery.reach()
  await settled()
  await other.delivery.deliver(recordsOf(1))
  await ended
  assert.equal(other.standing.trouble, undefined)
})

it('a batch is bisected until the rejected record is isolated', async () => {
  const { delivery, writes, letters, finished } = setUp((records) =>
    records.some(({ payload }) => payload.toString() === '5') ? { kind: 'refused', reason: 'no' } : { kind: 'done' },
  )
  await delivery.deliver(recordsOf(8))
  assert.deepEqual(writes, ['0 1 2 3 4 5 6 7', '0 1 2 3', '4 5 6 7', '4 5', '4', '5', '6 7'])
  assert.deepEqual(letters, ['5: no'])
  assert.deepEqual(finished, ['0', '1', '2', '3', '4', '5', '6', '7'])
})

it('records that the sink identifies as bad are dead-lettered immediately', async () => {
  const { delivery, writes, letters, finished } = setUp(() => ({ kind: 'done', refused: [{ index: 1, reason: 'bad' }] }))
  await delivery.deliver(recordsOf(3))
  assert.deepEqual([writes.length, letters, finished.length], [1, ['1: bad'], 3])
})

it('a sink that is down is retried after 1 s with growing backoff, and receives everything', async () => {
  let isDown = true
  const { clock, delivery, standing, writes, finished } = setUp(() => (isDown ? new Error('refused') : { kind: 'done' }))
  const delivered = delivery.deliver(recordsOf(2))
  for (const waitMs of [1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000]) {
    await settled()
    const before = writes.length
    clock.pass(waitMs - 1)
    await settled()
    assert.equal(writes.length, before)
    clock.pass(1)
  }
  await settled()
  assert.equal(standing.trouble, 'retrying')
  assert.deepEqual(finished, [])
  isDown = false
  delivery.wake()
  await delivered
  assert.equal(standing.trouble, undefined)
  assert.deepEqual(finished, ['0', '1'])
})

it('records accepted before the connection broke are not resent', async () => {
  const outcomes: WriteOutcome[] = [
    { kind: 'retry', reason: 'closed', taken: { count: 2, refused: [{ index: 1, reason: 'bad' }] } },
    { kind: 'retry', reason: 'closed' },
    { kind: 'done', refused: [{ index: 1, reason: 'bad too' }] },
  ]
  const { clock, delivery, writes, letters, finished } = setUp(() => outcomes.shift() as WriteOutcome)
  const delivered = delivery.deliver(recordsOf(5))
  await settled()
  assert.deepEqual(finished, ['0', '1'])
  for (const waitMs of [1_000, 2_000]) {
    clock.pass(waitMs)
    await settled()
  }
  await delivered
  assert.deepEqual(writes, ['0 1 2 3 4', '2 3 4', '2 3 4'])
  assert.deepEqual(letters, ['1: bad', '3: bad too'])
  assert.deepEqual(finished, ['0', '1', '2', '3', '4'])
})

it('a missing package blocks the connector, and loses nothing', async () => {
  let isMissing = true
  const error = new PlatformError(ERROR_CODES.platformUnsupported, 'npm install pg')
  const { delivery, standing, letters, finished } = setUp(() => (isMissing ? error : { kind: 'done' }))
  const delivered = delivery.deliver(recordsOf(1))
  await settled()
  assert.deepEqual([standing.trouble, standing.lastError?.message], ['blocked', 'npm install pg'])
  isMissing = false
  delivery.wake()
  await delivered
  assert.deepEqual([letters, finished], [[], ['0']])
})

it('records unwritten when the connector stops are not marked as done', async () => {
  const { delivery, finished } = setUp(() => ({ kind: 'retry', reason: 'busy' }))
  const delivered = delivery.deliver(recordsOf(4))
  await settled()
  delivery.stop()
  await delivered
  assert.deepEqual(finished, [])
})

it('a sink that rejects everything pauses the connector after a hundred dead letters, until it is resumed', async () => {
  const { clock, delivery, standing, letters, finished } = setUp((records) => ({
    kind: 'done',
    refused: records.map((_, index) => ({ index, reason: 'no number' })),
  }))
  const delivered = delivery.deliver(recordsOf(150))
  await settled()
  clock.pass(300_000)
  await settled()
  assert.equal(letters.length, 100)
  assert.deepEqual(finished, [])
  assert.equal(standing.trouble, 'blocked')
  assert.match(standing.lastError?.message ?? '', /refused 100 messages and taken none: no number/)
  delivery.wake()
  await delivered
  assert.equal(letters.length, 150)
  assert.equal(finished.length, 150)
})

const SUSPECT: WriteOutcome = { kind: 'suspect', reason: 'error 500' }
const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at)

/** A lane with `count` queued records, in front of a sink that gives an unknown error when `fails`. */
function laneWith(count: number, batchSize: number, fails: (values: readonly number[]) => boolean, waitMs = 0) {
  const stored: number[] = []
  const parts = setUp((records) => {
    const values = records.map(({ payload }) => Number(payload))
    if (fails(values)) return SUSPECT
    stored.push(...values)
    return { kind: 'done' }
  })
  const lane = new Lane(parts.clock, parts.delivery, { records: batchSize, bytes: 2 ** 20, waitMs })
  for (const record of recordsOf(count)) lane.push(record)
  const run = async (seconds: number): Promise<void> => {
    lane.flushIfDue()
    for (let second = 0; second < seconds && parts.finished.length < count; second++) {
      await settled()
      parts.clock.pass(1000)
    }
    await settled()
  }
  return { ...parts, lane, stored, run }
}

for (const batchSize of [1, 500]) {
  for (const [what, count, isPoison] of [
    ['the first of two records', 2, (value: number) => value === 0],
    ['every tenth record', 300, (value: number) => value % 10 === 3],
    ['a run of 40 records', 60, (value: number) => value >= 5 && value < 45],
    ['all records but the last', 20, (value: number) => value < 19],
  ] as const)
    it(`poison in ${what} is isolated and the rest arrives once, in order (batches of ${batchSize})`, async () => {
      const { run, stored, letters, finished, standing } = laneWith(count, batchSize, (values) => values.some(isPoison))
      await run(60)
      assert.deepEqual(
        stored,
        numbers(count).filter((value) => !isPoison(value)),
      )
      assert.deepEqual(
        letters,
        numbers(count)
          .filter(isPoison)
          .map((value) => `${value}: error 500`),
      )
      assert.deepEqual([finished.length, standing.trouble], [count, undefined])
    })

  it(`an hour of unknown errors makes no dead letter (batches of ${batchSize})`, async () => {
    let isDown = true
    const { run, stored, letters, standing } = laneWith(50, batchSize, () => isDown)
    await run(3600)
    assert.equal(standing.trouble, 'retrying')
    isDown = false
    await run(61)
    assert.deepEqual([stored, letters], [numbers(50), []])
  })
}

it('whichever write an outage ends with, the last copies of the records are in order', async () => {
  for (const failures of numbers(40)) {
    let left = failures
    const { run, stored, letters } = laneWith(6, 4, () => left-- > 0)
    await run(600)
    assert.deepEqual([stored.slice(-6), letters], [numbers(6), []])
  }
})

it('a sink that fails at random makes no dead letter', async () => {
  for (const percent of [20, 50, 80]) {
    let seed = percent
    const { run, letters, finished } = laneWith(200, 1, () => {
      seed = (seed * 48_271) % 2_147_483_647
      return seed % 100 < percent
    })
    await run(20_000)
    assert.deepEqual([finished.length, letters], [200, []])
  }
})

it('records that cannot be encoded never block the connector', async () => {
  const { delivery, letters, standing } = setUp(() => new RecordError('no such field'))
  await delivery.deliver(recordsOf(150))
  assert.deepEqual([letters.length, standing.trouble], [150, undefined])
})

it('records left over from a write wait for the batch time, unless the buffer is full', async () => {
  const { run, writes, lane } = laneWith(4, 3, () => false, 5000)
  await run(4)
  assert.deepEqual(writes, ['0 1 2'])
  await run(1)
  assert.deepEqual(writes, ['0 1 2', '3'])
  for (const record of recordsOf(1)) lane.push(record)
  lane.flushIfDue(true)
  await settled()
  assert.equal(writes.at(-1), '0')
})
