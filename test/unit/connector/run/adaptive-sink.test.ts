// SPDX-License-Identifier: Apache-2.0
// Delivery to a sink that is too slow for its batches.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { Logger } from '#base/port/logger'
import { openAdaptive } from '../../../../src/connector/run/adaptive-sink.ts'
import { ConnectorStatus } from '../../../../src/connector/run/connector-status.ts'
import { Delivery } from '../../../../src/connector/run/delivery.ts'
import { LogProgress } from '../../../../src/connector/run/log-progress.ts'
import { StoredRecord } from '../../../../src/connector/run/stored-record.ts'
import type { Sink, SinkServices, SinkType } from '../../../../src/connector/sink/sink.ts'
import { HandClock } from '../../hand-clock.ts'

const LOGGER: Logger = { log: () => {}, scope: () => LOGGER }
const FRAME = { cluster: 'c', decode: () => ({}) }
const STORED = { timeMs: 0, qos: 1, retain: false }

/** A sink with a timeout of 10 s, which needs `target.recordMs` for each record. */
function setUp(recordMs: number, deduplicatesBatches = false) {
  const clock = new HandClock()
  const target = { recordMs, sizes: [] as number[], timeouts: [] as number[], written: [] as number[], closed: 0 }
  const open = ({ timeout }: { readonly timeout: number }): Sink => {
    target.timeouts.push(timeout)
    return {
      write: async ({ length }) => {
        target.sizes.push(length)
        clock.pass(Math.min(timeout, length * target.recordMs))
        return length * target.recordMs > timeout ? { kind: 'retry', reason: 'timeout' } : { kind: 'done' }
      },
      close: async () => void target.closed++,
    }
  }
  const type: Partial<SinkType> = { open, deduplicatesBatches }
  const services: Partial<SinkServices> = { name: 'test', clock, logger: LOGGER }
  const delivery = new Delivery({
    scope: undefined,
    clock,
    random: { range: (min) => min },
    sink: openAdaptive(type as SinkType, { timeout: 10_000 }, services as SinkServices),
    deadLetters: { add: () => assert.fail('a timeout makes no dead letter') },
    status: new ConnectorStatus('test', clock, LOGGER),
    mayWrite: () => true,
    rate: Number.POSITIVE_INFINITY,
    finished: (records) => void target.written.push(...records.map(({ position }) => position)),
  })
  const origin = new LogProgress(3, 0)
  const deliver = async (length: number, bytes = 1): Promise<void> => {
    void delivery.deliver(
      Array.from({ length }, (_, at) => new StoredRecord(FRAME, origin, at, 't', Buffer.alloc(bytes), Buffer.alloc(0), STORED)),
    )
    for (let second = 0; second < 60; second++) {
      await turn()
      clock.pass(1_000)
    }
  }
  return { clock, target, deliver }
}

it('batches shrink until they pass, in order, and grow again when the sink is quick', async () => {
  const { target, deliver } = setUp(4_000)
  await deliver(8)
  assert.deepEqual(target.sizes.splice(0), [8, 4, 2, 2, 2, 2])
  assert.deepEqual(target.written, [0, 1, 2, 3, 4, 5, 6, 7])
  target.recordMs = 1
  await deliver(16)
  assert.deepEqual(target.sizes, [2, 2, 4, 8])
})

it('one large record gets a longer timeout, for a while', async () => {
  const { clock, target, deliver } = setUp(30_000)
  await deliver(1, 1_000_000)
  assert.deepEqual(target.written, [0])
  target.recordMs = 1
  clock.pass(600_000)
  await deliver(1)
  assert.deepEqual([target.timeouts, target.closed], [[10_000, 20_000, 40_000, 10_000], 3])
})

it('a sink that hangs on a small record keeps its timeout', async () => {
  const { target, deliver } = setUp(Number.POSITIVE_INFINITY)
  await deliver(1)
  assert.deepEqual([target.timeouts, target.written], [[10_000], []])
})

it('a sink that recognises only whole batches gets the same batch again', async () => {
  const { target, deliver } = setUp(2_000, true)
  await deliver(8, 100_000)
  assert.deepEqual([target.sizes, target.written.length], [[8, 8], 8])
})
