// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Semaphore } from '#base/async/semaphore'
import { sleep } from '#base/async/sleep'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Pull } from '#contract/client/range-queue-client'
import { ReceiveMessageRequest } from '#contract/proto/generated/rocketmq'
import { LongPoll } from '../../../../src/protocol/rocketmq/consume/long-poll.ts'
import { timeOf } from '../../../../src/protocol/rocketmq/wire.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { batchOf } from '../../engine/engine-node.ts'
import { HandClock } from '../../hand-clock.ts'

const REQUEST = ReceiveMessageRequest.decode(
  ReceiveMessageRequest.encode({
    group: { name: 'billing' },
    messageQueue: { topic: { name: 'orders' } },
    batchSize: 32,
    invisibleDuration: timeOf(60_000),
    longPollingTimeout: timeOf(1000),
  }),
)

type ReadTime = (count: number, nowMs: number) => number | 'timeout'

/** Polls logs that have endless backlogs for two virtual minutes. Returns how many messages each has delivered, and the revoked leases. */
async function consume(readTimes: readonly ReadTime[]) {
  const result = { delivered: readTimes.map(() => 0), revoked: 0 }
  const clock = new HandClock()
  const ignore = () => () => {}
  const deps = {
    ports: { clock, random: new SimRandom(1), crash: assert.ifError, hashing: { hash: () => Buffer.alloc(16) } },
    shared: { messaging: { views: { find: () => undefined } } },
    store: { subscribe: ignore, get: () => ({ attemptsMax: 17 }), withRetries: (subscription: unknown) => [subscription] },
    reads: new Semaphore(32),
    slowQueues: new Map(),
    engine: {
      rangeQueues: {
        logsOf: () => [...readTimes.keys()],
        mayBeReady: () => true,
        watch: ignore,
        revoke: async (_queue: unknown, _owner: string, ranges: readonly unknown[]) => {
          result.revoked += ranges.length
        },
        acquire: async (_queue: unknown, _policy: unknown, { count }: Pull) =>
          Array.from({ length: count }, (_, from) => ({ from, to: from + 1, attempt: 1 })),
      },
      async fetch(log: number, positions: readonly number[]) {
        const readMs = (readTimes[log] as ReadTime)(positions.length, clock.monotonic())
        await sleep(clock, readMs === 'timeout' ? 3000 : readMs)
        if (readMs === 'timeout') throw new PlatformError(ERROR_CODES.notReady, 'the log has no leader')
        return [batchOf(positions.map(() => ({ topic: 'orders', payload: String(log) })))]
      },
    },
  }
  const scope = { may: () => true, deliveryBytesMax: 1 << 20, deliveryWaitMs: 0 }
  let isPolling = false
  for (; clock.monotonic() < 120_000; clock.pass(100)) {
    if (!isPolling) {
      isPolling = true
      const caller = { scope, access: { mayReadCopy: () => true }, whenClosed: ignore, deadlineMs: clock.realtime() + 4000 }
      const poll = new LongPoll(deps as never, REQUEST, caller as never).run()
      void poll.catch(ignoreFailure).then((messages = []) => {
        result.delivered = result.delivered.map((count, log) => count + messages.filter(({ body }) => String(body) === String(log)).length)
        isPolling = false
      })
    }
    await nextTurn()
  }
  return result
}

test('a log that cannot read a whole batch within the deadline delivers smaller ones', async () => {
  const { delivered } = await consume([(count) => 500 * count])
  assert.ok(Math.min(...delivered) > 0)
})

test('a slow log is served while a fast one always has messages', async () => {
  const { delivered } = await consume([(count) => count, (count) => 50 * count])
  assert.ok(Math.min(...delivered) > 0)
})

test('three slow logs deliver nearly as much as one, and few leases are revoked', async () => {
  for (const latencyMs of [600, 1500, 3000]) {
    const { delivered, revoked } = await consume(Array(3).fill(() => latencyMs))
    const total = delivered.reduce((sum, count) => sum + count)
    const possible = (120_000 / (latencyMs + 100)) * REQUEST.batchSize
    assert.ok(total > 0.75 * possible && revoked < total / 4, `at ${latencyMs} ms: ${total} of ${possible} delivered, ${revoked} revoked`)
  }
})

test('polls stop waiting for a slow log once it fails', async () => {
  const [besideFailed = 0] = (await consume([() => 1, () => 'timeout'])).delivered
  const [besideSlow = 0] = (await consume([() => 1, (_count, nowMs) => (nowMs < 10_000 ? 1000 : 'timeout')])).delivered
  assert.ok(besideSlow > 0.75 * besideFailed, `${besideSlow} instead of ${besideFailed}`)
})
