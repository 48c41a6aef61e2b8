// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Semaphore } from '#base/async/semaphore'
import { sleep } from '#base/async/sleep'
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

/** Polls logs that have endless backlogs for two virtual minutes, and returns the logs whose messages arrived. */
async function logsServed(readMsPerMessage: readonly number[]): Promise<readonly string[]> {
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
        logsOf: () => [...readMsPerMessage.keys()],
        mayBeReady: () => true,
        watch: ignore,
        revoke: async () => {},
        acquire: async (_queue: unknown, _policy: unknown, { count }: Pull) =>
          Array.from({ length: count }, (_, from) => ({ from, to: from + 1, attempt: 1 })),
      },
      async fetch(log: number, positions: readonly number[]) {
        await sleep(clock, positions.length * (readMsPerMessage[log] as number))
        return [batchOf(positions.map(() => ({ topic: 'orders', payload: `log ${log}` })))]
      },
    },
  }
  const scope = { may: () => true, deliveryBytesMax: 1 << 20, deliveryWaitMs: 0 }
  const served = new Set<string>()
  let isPolling = false
  for (; clock.monotonic() < 120_000; clock.pass(100)) {
    if (!isPolling) {
      isPolling = true
      const caller = { scope, access: { mayReadCopy: () => true }, whenClosed: ignore, deadlineMs: clock.realtime() + 4000 }
      void new LongPoll(deps as never, REQUEST, caller as never).run().then((messages) => {
        for (const { body } of messages) served.add(String(body))
        isPolling = false
      })
    }
    await nextTurn()
  }
  return [...served].sort()
}

test('a log that cannot read a whole batch within the deadline delivers smaller ones', async () => {
  assert.deepEqual(await logsServed([500]), ['log 0'])
})

test('a slow log is served while a fast one always has messages', async () => {
  assert.deepEqual(await logsServed([1, 50]), ['log 0', 'log 1'])
})
