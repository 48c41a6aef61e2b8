// SPDX-License-Identifier: Apache-2.0
// How RocketMQ polls and Kafka share fetches treat slow logs. All times are virtual.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Sleeper } from '#base/async/sleep'
import { PullScheduler } from '#messaging'
import {
  BATCH_SIZE,
  type Consumer,
  kafkaConsumer,
  LeasedLogs,
  type ReadTime,
  rocketmqConsumer,
  STEP_MS,
  type Terms,
} from './leased-logs.ts'

const RUN_MS = 30_000
const FAST: ReadTime = () => STEP_MS
const SLOW: ReadTime = () => 1000

const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count, 0)

/** Ends with a request that has left a pull from the slow log 1 behind. */
async function leaveSlowPull(logs: LeasedLogs, consumer: Consumer): Promise<number> {
  let delivered = 0
  for (let slowCount = 0, isFast = false; slowCount < 2 || !isFast || logs.leased - logs.revoked === delivered; ) {
    assert.ok(logs.clock.monotonic() < RUN_MS, 'a pull outlives its request')
    const messages = await logs.settle(consumer.request())
    delivered += messages.length
    isFast = !messages.includes(1)
    if (!isFast) slowCount++
  }
  return delivered
}

for (const [protocol, connect] of [
  ['RocketMQ', rocketmqConsumer],
  ['Kafka', kafkaConsumer],
] as const) {
  /** Returns the messages per second from each log, and the revoked leases per second. */
  async function consume(readTimes: readonly ReadTime[], { workMs = STEP_MS, ...terms }: Terms & { workMs?: number } = {}) {
    const logs = new LeasedLogs(readTimes)
    const consumer = connect(logs)
    const counts = readTimes.map(() => 0)
    while (logs.clock.monotonic() < RUN_MS) {
      for (const log of await logs.settle(consumer.request(terms))) counts[log] = (counts[log] ?? 0) + 1
      await logs.pass(workMs)
    }
    const seconds = logs.clock.monotonic() / 1000
    return { rates: counts.map((count) => count / seconds), revoked: logs.revoked / seconds }
  }

  test(`${protocol}: a slow log costs a fast one little, and wastes no lease`, async (context) => {
    const [alone = 0] = (await consume([FAST])).rates
    const { rates, revoked } = await consume([FAST, SLOW])
    const [fast = 0, slow = 0] = rates
    const figures = `alone ${alone.toFixed()}/s; together ${fast.toFixed()}/s and ${slow.toFixed()}/s, ${revoked.toFixed(1)}/s revoked`
    context.diagnostic(figures)
    assert.ok(fast > 0.9 * alone && slow > 0.75 * BATCH_SIZE && revoked === 0, figures)
  })

  test(`${protocol}: three slow logs are read concurrently, and waste no lease`, async (context) => {
    const results = []
    for (const latencyMs of [600, 1500, 3000]) {
      const { rates, revoked } = await consume(Array(3).fill(() => latencyMs))
      context.diagnostic(`at ${latencyMs} ms: ${sum(rates).toFixed()}/s, ${revoked.toFixed(1)}/s revoked`)
      results.push({ isConcurrent: sum(rates) > (2 * BATCH_SIZE * 1000) / latencyMs, revoked })
    }
    assert.deepEqual(results, Array(3).fill({ isConcurrent: true, revoked: 0 }))
  })

  test(`${protocol}: a slow log that loses its leader holds up no request`, async () => {
    const [alone = 0] = (await consume([FAST])).rates
    const [fast = 0] = (await consume([FAST, (_count, nowMs) => (nowMs < 10_000 ? 1000 : 'timeout')])).rates
    assert.ok(fast > 0.9 * alone, `${fast}/s instead of ${alone}/s`)
  })

  test(`${protocol}: a slow log is served although the poll interval exceeds the time for which records are held`, async () => {
    const { rates, revoked } = await consume([FAST, SLOW], { workMs: 4000 })
    const [fast = 0, slow = 0] = rates
    assert.ok(slow > fast / 3 && revoked < slow / 2, `${fast}/s and ${slow}/s, ${revoked}/s revoked`)
  })

  test(`${protocol}: a log that cannot read a whole batch in time delivers smaller ones`, async () => {
    const { rates } = await consume([(count) => 500 * count], { leaseMs: 10_000 })
    assert.ok(sum(rates) > 0)
  })

  test(`${protocol}: records that no request takes are revoked`, async () => {
    const logs = new LeasedLogs([FAST, SLOW])
    const delivered = await leaveSlowPull(logs, connect(logs))
    await logs.pass(3100)
    assert.deepEqual([logs.revoked, logs.leased - delivered, logs.clock.timerCount], [BATCH_SIZE, BATCH_SIZE, 0])
  })

  test(`${protocol}: held records go only to a request whose terms they meet`, async () => {
    for (const terms of [{}, { count: 5 }, { bytes: 10 }, { leaseMs: 90_000 }, { filter: 'paid' }] as Terms[]) {
      const logs = new LeasedLogs([FAST, SLOW])
      const consumer = connect(logs)
      await leaveSlowPull(logs, consumer)
      await logs.pass(1100)
      const startMs = logs.clock.monotonic()
      const { length } = await logs.settle(consumer.request(terms))
      const held = logs.clock.monotonic() === startMs ? length : 0
      const expected = Object.keys(terms).length === 0 ? BATCH_SIZE : protocol === 'RocketMQ' ? (terms.count ?? 0) : 0
      assert.deepEqual([held, logs.revoked], [expected, BATCH_SIZE - expected], JSON.stringify(terms))
    }
  })

  test(`${protocol}: a consumer that leaves uses up no attempt of records that it has not received`, async () => {
    for (const afterMs of [0, 1100]) {
      const logs = new LeasedLogs([FAST, SLOW])
      const consumer = connect(logs, true)
      const delivered = await leaveSlowPull(logs, consumer)
      await logs.pass(afterMs)
      consumer.close()
      await logs.pass(1100)
      assert.equal(logs.leasedAtRelease, delivered)
    }
  })
}

test('RocketMQ: a missing queue is created in a slow log while a fast one fills every response', async () => {
  const logs = new LeasedLogs([FAST, SLOW])
  const consumer = rocketmqConsumer(logs)
  logs.unopened.add(1)
  while (logs.unopened.size > 0 && logs.clock.monotonic() < RUN_MS) await logs.settle(consumer.request())
  assert.equal(logs.unopened.size, 0)
})

test('Kafka: held records are revoked if their partition has left the session, or the session is replaced', async () => {
  for (const change of ['forget', 'reopen'] as const) {
    const logs = new LeasedLogs([FAST, SLOW])
    const consumer = kafkaConsumer(logs)
    await leaveSlowPull(logs, consumer)
    await logs.pass(1100)
    consumer[change](1)
    await logs.settle(consumer.request())
    assert.equal(logs.revoked, BATCH_SIZE, change)
  }
})

test('held records have a memory limit, and are revoked when the node stops', async () => {
  const { ports } = new LeasedLogs([])
  const scheduler = new PullScheduler(ports)
  let released = 0
  for (let consumer = 0; consumer < 40; consumer++) {
    const pulls = scheduler.begin(String(consumer), 60_000, new Sleeper(ports.clock))
    const result = { count: 1, bytes: 1 << 20, release: async () => void released++ }
    await pulls.run([{ key: 'log', run: async (offer) => offer(result), onFailure: assert.ifError }], 0)
    pulls.end(false)
  }
  assert.equal(released, 8)
  await scheduler.stop()
  assert.equal(released, 40)
})
