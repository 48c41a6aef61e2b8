// SPDX-License-Identifier: Apache-2.0
// A RocketMQ consumer and a Kafka share consumer of logs with endless backlogs, whose reads take a chosen virtual time.
import assert from 'node:assert/strict'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Semaphore } from '#base/async/semaphore'
import { sleep } from '#base/async/sleep'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LeasedRange, Pull, RangeQueueId, RangeSettlement } from '#contract/client/range-queue-client'
import { ReceiveMessageRequest } from '#contract/proto/generated/rocketmq'
import { PullScheduler } from '#messaging'
import { ShareFetcher } from '../../../../src/protocol/kafka/share/share-fetcher.ts'
import { type ShareSession, ShareSessions } from '../../../../src/protocol/kafka/share/share-sessions.ts'
import { LongPoll } from '../../../../src/protocol/rocketmq/consume/long-poll.ts'
import { Members } from '../../../../src/protocol/rocketmq/group/members.ts'
import { timeOf } from '../../../../src/protocol/rocketmq/wire.ts'
import { SimMetrics } from '../../../sim/port/metrics.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { batchOf } from '../../engine/engine-node.ts'
import { HandClock } from '../../hand-clock.ts'

export type ReadTime = (count: number, nowMs: number) => number | 'timeout'

export interface Terms {
  readonly count?: number
  readonly bytes?: number
  readonly leaseMs?: number
  /** The tag of a RocketMQ poll. A Kafka fetch that has one uses another isolation level. */
  readonly filter?: string
}

export interface Consumer {
  /** Resolves with the log of each delivered message. */
  request(terms?: Terms): Promise<readonly number[]>
  close(): void
}

export const BATCH_SIZE = 32
export const STEP_MS = 20
const LEASE_MS = 60_000
const BYTES = 1 << 20
const ignore = () => () => {}

export class LeasedLogs {
  readonly clock = new HandClock()
  readonly ports = {
    clock: this.clock,
    random: new SimRandom(1),
    crash: assert.ifError,
    hashing: { hash: () => Buffer.alloc(16) },
    metrics: new SimMetrics(),
  }
  readonly ids: readonly number[]
  /** The logs in which the group has no queue yet, which takes them a second to say. */
  readonly unopened = new Set<number>()
  leased = 0
  revoked = 0
  /** The messages that were not yet revoked when their owner's leases were released, which counts as an attempt. */
  leasedAtRelease: number | undefined
  readonly #readTimes: readonly ReadTime[]
  readonly #counts = new Map<number, number>()

  readonly queues = {
    logsOf: () => this.ids,
    mayBeReady: () => true,
    watch: ignore,
    acquire: async ({ log }: RangeQueueId, _policy: unknown, { count }: Pull) => {
      if (this.unopened.has(log)) return await sleep(this.clock, 1000).then(() => 'deleted')
      this.leased += count
      this.#counts.set(log, count)
      return Array.from({ length: count }, (_, from) => ({ from, to: from + 1, attempt: 1 }))
    },
    revoke: async (_queue: unknown, _owner: string, ranges: readonly LeasedRange[]) => {
      this.revoked += ranges.length
    },
    settle: async (_queue: unknown, _policy: unknown, _owner: string, settlements: readonly RangeSettlement[]) => {
      for (const { from, to, action } of settlements) if (action === 'revoke') this.revoked += to - from
    },
    releaseAll: async () => {
      this.leasedAtRelease = this.leased - this.revoked
    },
  }

  constructor(readTimes: readonly ReadTime[]) {
    this.#readTimes = readTimes
    this.ids = [...readTimes.keys()]
  }

  /** Reads the latest lease of a log, and resolves with its size. */
  async read(log: number): Promise<number> {
    const count = this.#counts.get(log) ?? 0
    const readMs = (this.#readTimes[log] as ReadTime)(count, this.clock.monotonic())
    await sleep(this.clock, readMs === 'timeout' ? 3000 : readMs)
    if (readMs === 'timeout') throw new PlatformError(ERROR_CODES.notReady, 'the log has no leader')
    return count
  }

  async settle<T>(work: Promise<T>): Promise<T> {
    let isSettled = false
    const done = (): void => {
      isSettled = true
    }
    work.then(done, done)
    for (await nextTurn(); !isSettled; await nextTurn()) this.clock.pass(STEP_MS)
    return await work
  }

  pass(ms: number): Promise<void> {
    return this.settle(sleep(this.clock, ms))
  }
}

/** With `isPush`, the consumer has a telemetry stream. */
export function rocketmqConsumer(logs: LeasedLogs, isPush = false): Consumer {
  const { ports, clock } = logs
  const engine = {
    rangeQueues: logs.queues,
    fetch: async (log: number) => [batchOf(Array(await logs.read(log)).fill({ topic: 'orders', payload: String(log) }))],
  }
  const members = new Members({ ports, engine, nodes: { share: () => ({ all: async () => ({ answers: [] }) }) } } as never)
  let close = (): void => {}
  const whenClosed = (listener: () => void): void => {
    close = listener
  }
  if (isPush) members.join('billing', 'push', { clientId: 'c', whenClosed } as never)
  const settings = { attemptsMax: 17, consumeTimeoutMs: LEASE_MS }
  const deps = {
    ports,
    engine,
    members,
    shared: { messaging: { views: { find: () => undefined } } },
    store: {
      subscribe: ignore,
      openQueue: async (_subscription: unknown, log: number) => logs.unopened.delete(log),
      get: () => settings,
      withRetries: (subscription: unknown) => [subscription],
    },
    reads: new Semaphore(32),
    pulls: new PullScheduler(ports),
  }
  return {
    close: () => close(),
    async request({ count = BATCH_SIZE, bytes = BYTES, leaseMs = LEASE_MS, filter = '*' } = {}) {
      const request = ReceiveMessageRequest.encode({
        group: { name: 'billing' },
        messageQueue: { topic: { name: 'orders' } },
        filterExpression: { expression: filter },
        batchSize: count,
        autoRenew: isPush,
        invisibleDuration: timeOf(leaseMs),
        longPollingTimeout: timeOf(1000),
      })
      const scope = { may: () => true, deliveryBytesMax: bytes, deliveryWaitMs: 0 }
      const caller = {
        clientId: 'c',
        scope,
        access: { principal: {}, mayReadCopy: () => true },
        whenClosed: ignore,
        deadlineMs: clock.realtime() + 4000,
      }
      const messages = await new LongPoll(deps as never, ReceiveMessageRequest.decode(request), caller as never).run().catch(ignoreFailure)
      return (messages ?? []).map(({ body }) => Number(String(body)))
    },
  }
}

export function kafkaConsumer(logs: LeasedLogs): Consumer & { forget(index: number): void; reopen(): void } {
  const { ports } = logs
  const topic = { id: 't' }
  const pulls = new PullScheduler(ports)
  const config = () => ({ kafka: { shareSessionsMax: 1, partitionsMax: 100 } })
  const sessions = new ShareSessions({ ports, config, rangeQueues: logs.queues } as never, pulls)
  const caller = { whenClosed: ignore, refused: ignore } as never
  const open = (): ShareSession => {
    const opened = sessions.open('billing', 'c', caller) as ShareSession
    const partitions = logs.ids.map((index) => ({ topicId: topic.id, index }))
    sessions.update(opened, partitions, [])
    return opened
  }
  let session = open()
  let policy = {}
  const fetcher = new ShareFetcher({
    ports,
    pulls,
    queues: logs.queues,
    settings: { of: () => policy },
    shares: { queueOf: (_group: string, { index }: { index: number }) => ({ log: index, name: 'billing' }), progressOf: async () => ({}) },
    ends: { ofLog: () => ({ first: 0, stableEnd: 1000, end: 1000 }) },
    lookup: {
      async find(named: readonly { partitions: unknown[] }[], _caller: unknown, found: (topic: unknown, partition: unknown) => void) {
        for (const partition of named.flatMap(({ partitions }) => partitions)) found(topic, partition)
      },
    },
    reader: {
      async read(_target: unknown, log: number) {
        const end = await logs.read(log)
        return { batches: [{ bytes: Buffer.alloc(100), baseOffset: 0, end }], next: end }
      },
    },
    onSent: ignore,
  } as never)
  return {
    close: () => void sessions.close(session),
    forget: (index) => void sessions.update(session, [], [{ topicId: topic.id, index }]),
    reopen() {
      session = open()
    },
    async request({ count = BATCH_SIZE, bytes = BYTES, leaseMs = LEASE_MS, filter } = {}) {
      policy = { leaseMs, attemptsMax: 5, isReadCommitted: filter !== undefined }
      const request = { recordsMax: count, bytesMax: bytes, bytesMin: 1, waitMsMax: 500, acquireMode: 1 }
      const fetched = await fetcher.fetch(session, request as never, caller)
      return fetched.flatMap(({ index, acquired = [] }) => acquired.flatMap(({ first, last }) => Array(last - first + 1).fill(index)))
    },
  }
}
