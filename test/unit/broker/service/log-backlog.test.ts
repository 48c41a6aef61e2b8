// SPDX-License-Identifier: Apache-2.0
// Counts over stored records end within their budget, and mark what they could not count.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { ReadRequest, ReadResult } from '#contract/client/engine-client'
import { ScanBudget, type ShardStore, ViewScanner } from '#messaging'
import { countBacklogs, scanBacklog } from '../../../../src/broker/service/log-backlog.ts'
import { batchOf } from '../../messaging/shard-store-fake.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'

const END = 5_000
const MIB = 1024 * 1024

/** Logs of `END` messages, of which a read returns one after `readMs`. */
function createLogs(payloadBytes: number, readMs = 0) {
  const clock = new ManualClock()
  const reads: number[] = []
  const store = {
    extent: () => ({ first: 0, end: END }),
    read: async ({ log, from }: ReadRequest): Promise<ReadResult> => {
      reads.push(log)
      if (readMs === Number.POSITIVE_INFINITY) return await new Promise(() => {})
      clock.advance(readMs)
      const batch = batchOf('t', ['x'.repeat(payloadBytes)])
      batch.stamp(from, 0, 1)
      return { batches: [batch], from, next: from + 1, atEnd: from + 1 === END }
    },
    heldBack: () => 0,
  } as unknown as Pick<ShardStore, 'extent' | 'heldBack' | 'read'>
  return { clock, store, reads }
}

const rangeOf = (log: number, from = 0) => ({ log, from, filters: ['t'] })

test('a short backlog is counted exactly, and an empty one is left out', async () => {
  const { clock, store } = createLogs(1)
  const backlogs = await countBacklogs(store, [rangeOf(1, END - 3), rangeOf(2, END)], new ScanBudget(clock), 10_000)
  assert.deepEqual(backlogs, [{ log: 1, messages: 3, isMore: false }])
})

test('records behind an open transaction are estimated, even if nothing else is waiting', async () => {
  const { clock, store } = createLogs(1)
  const ranges = [rangeOf(1, END - 3), rangeOf(2, END)]
  assert.deepEqual(await countBacklogs({ ...store, heldBack: () => 50 }, ranges, new ScanBudget(clock), 10_000), [
    { log: 1, messages: 3, isMore: true, estimate: 53 },
    { log: 2, messages: 0, isMore: true, estimate: 50 },
  ])
})

test('large messages spend one budget for all logs, and the rest is estimated', async () => {
  const { clock, store, reads } = createLogs(MIB)
  const backlogs = await countBacklogs(store, [rangeOf(1), rangeOf(2, 1_000)], new ScanBudget(clock), 10_000)
  assert.deepEqual(backlogs, [
    { log: 1, messages: 64, isMore: true, estimate: END },
    { log: 2, messages: 0, isMore: true, estimate: END - 1_000 },
  ])
  assert.equal(reads.length, 64)
})

test('reads that are slow to unpack end the count after two seconds', async () => {
  const { clock, store } = createLogs(1, 500)
  const backlogs = await countBacklogs(store, [rangeOf(1)], new ScanBudget(clock), 10_000)
  assert.deepEqual(backlogs, [{ log: 1, messages: 4, isMore: true, estimate: END }])
})

test('a read that never ends is abandoned, and the count is a lower bound without an estimate', async () => {
  const { clock, store } = createLogs(1, Number.POSITIVE_INFINITY)
  const counting = countBacklogs(store, [rangeOf(1)], new ScanBudget(clock), 10_000)
  await turn()
  clock.advance(2_000)
  assert.deepEqual(await counting, [{ log: 1, messages: 0, isMore: true }])
})

test('a page makes progress even if one read takes longer than the budget', async () => {
  const { clock, store } = createLogs(1, 5_000)
  assert.deepEqual(await scanBacklog(store, rangeOf(1), new ScanBudget(clock, { mustProgress: true }), () => true), {
    next: 1,
    isMore: true,
  })
})

test('the lag on views shares one budget, and is marked where it is extrapolated', async () => {
  const { clock, store, reads } = createLogs(1, 500)
  const [scanner, budget] = [new ViewScanner(new ManualClock(), store), new ScanBudget(clock)]
  const counts = []
  for (const from of [END - 2, 0, 100]) counts.push(await scanner.count(1, 't', from, END, budget))
  assert.deepEqual(counts, [
    { messages: 2, isEstimate: false },
    { messages: END, isEstimate: true },
    { messages: END - 100, isEstimate: true },
  ])
  assert.equal(reads.length, 4)
})
