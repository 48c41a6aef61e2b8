// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Semaphore } from '#base/async/semaphore'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { LogDescription, ReadRequest, ReadResult } from '#contract/client/engine-client'
import { DeferredReads, type FollowerSink, LogFollower } from '#messaging'
import { LogReader } from '../../../../src/connector/run/log-reader.ts'
import { HandClock } from '../../hand-clock.ts'

/** Logs with the positions [first, end), read one position per page. */
function setUp(first: number, end: number) {
  const clock = new HandClock()
  const unreadable = new Set<number>()
  const reads: string[] = []
  const events: unknown[] = []
  const logger: Logger = { log: (_level, _text, { count, reason } = {}) => void events.push([count, reason]), scope: () => logger }
  const read = async ({ log, from: wanted }: ReadRequest): Promise<ReadResult> => {
    reads.push(`${log}@${wanted}`)
    if (unreadable.has(log)) throw new PlatformError(ERROR_CODES.notReady, 'down')
    const from = Math.max(first, wanted)
    return { batches: [], from, next: from + 1, atEnd: from + 1 === end }
  }
  const deps = { clock, logger, store: { read, extent: () => ({ first, end }) }, reads: new Semaphore(1) }
  const follow = (log: number, sink: Partial<FollowerSink> = {}): LogFollower => {
    const follower = new LogFollower(deps, log, 0, {
      hasCredit: () => true,
      request: () => ({ filters: ['#'] }),
      take: async ({ next }) => next,
      lost: (count) => events.push(`lost ${count}`),
      failed: ({ message }) => events.push(message),
      ...sink,
    })
    follower.wake()
    return follower
  }
  const pass = async (...delaysMs: number[]): Promise<void> => {
    for (const ms of delaysMs) {
      clock.pass(ms)
      clock.endTurn()
      await nextTurn()
    }
  }
  return { deps, unreadable, reads, events, follow, pass }
}

test('a failed read is repeated with backoff, and the loss to retention is reported once', async () => {
  const { unreadable, reads, events, follow, pass } = setUp(3, 5)
  unreadable.add(1)
  const follower = follow(1)
  await pass(0, 10, 19)
  unreadable.clear()
  await pass(1)
  assert.deepEqual([reads, events, follower.next], [['1@0', '1@0', '1@0', '1@4'], ['down', 'down', 'lost 3'], 5])
})

test('reading pauses without credit, and continues at the same position', async () => {
  const { reads, follow, pass } = setUp(0, 3)
  let credit = 1
  const follower = follow(1, { hasCredit: () => reads.length < credit })
  await pass(0, 1_000)
  assert.deepEqual(reads, ['1@0'])
  credit = 10
  follower.wake()
  await pass(0)
  assert.deepEqual(reads, ['1@0', '1@1', '1@2'])
})

test('a refused page is read again after a backoff, until the follower stops', async () => {
  const { reads, follow, pass } = setUp(0, 3)
  const follower = follow(1, { take: async (_page, from) => from })
  await pass(0, 10)
  follower.stop()
  await pass(1_000)
  assert.deepEqual(reads, ['1@0', '1@0'])
})

test('a sink that waits for its outcome holds no read slot', async () => {
  const { reads, follow, pass } = setUp(0, 2)
  follow(1, { take: async () => () => new Promise(() => {}) })
  follow(2)
  await pass(0)
  assert.deepEqual(reads, ['1@0', '2@0', '2@1'])
})

test('a connector reads its other logs while one is unreadable', async () => {
  const { deps, unreadable, pass } = setUp(0, 3)
  const logs = [0, 1].map((id) => ({ id, storage: 'segment' }) as LogDescription)
  const store = { ...deps.store, logs: () => logs, describe: (log: number) => logs[log] }
  const owner = { freeBytes: 100, take: () => undefined, endPage: () => {}, lost: () => {} }
  const reader = new LogReader(store, deps, { name: 'sink', filters: ['#'], frame: undefined as never }, [], owner)
  const offsets = (): number[] => reader.progress.map(({ next }) => next)
  unreadable.add(0)
  reader.resume()
  await pass(0, 0)
  assert.deepEqual(offsets(), [0, 3])
  unreadable.clear()
  await pass(10, 0)
  assert.deepEqual(offsets(), [3, 3])
})

test('deferred reads take turns, report losses, and return to a log that was unreadable', async () => {
  const { deps, unreadable, reads, events, pass } = setUp(2, 35)
  const deferred = new DeferredReads(deps, deps.store)
  const sink = { topics: ['t'], isWanted: () => true, isCongested: () => false, deliver: () => {} }
  unreadable.add(2)
  deferred.add(1, 0, sink)
  for (const log of [2, 3]) deferred.add(log, 34, sink)
  await pass(...Array.from({ length: 40 }, () => 1_000))
  const pending = (): number[] => [1, 2, 3].filter((log) => deferred.has(log))
  assert.deepEqual(reads.slice(31, 34), ['1@33', '2@34', '3@34'])
  assert.ok(reads.includes('1@34'))
  assert.deepEqual(pending(), [2])
  unreadable.clear()
  await pass(1_000, 1_000, 1_000)
  assert.deepEqual(pending(), [])
  assert.deepEqual(events, [[2, 'retention removed them']])
})
