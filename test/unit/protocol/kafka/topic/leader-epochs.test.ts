// SPDX-License-Identifier: Apache-2.0
// The epochs of offsets after a series of restores.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import { KV_LIMITS } from '#contract/client/kv-client'
import { entriesOfRestore, LeaderEpochs } from '../../../../../src/protocol/kafka/topic/leader-epochs.ts'

const NOW_MS = Date.UTC(2027, 0)
const CALLER = { refused: () => {} }

/** Each restore is its time, and the ends of the logs. */
async function after(restores: readonly (readonly [number, Readonly<Record<number, number>>])[]) {
  const entries = new Map<string, unknown>()
  const numbers: number[] = []
  const table = { entries, watch: async (changed: () => void) => changed() }
  const epochs = new LeaderEpochs({ tables: { table: () => table } as unknown as ClusterTables })
  for (const [nowMs, ends] of restores) {
    const byLog = new Map(Object.entries(ends).map(([log, end]) => [Number(log), end]))
    for (const [name, entry] of entriesOfRestore([...entries.keys()], byLog, nowMs)) entries.set(name, entry)
    await epochs.load()
    numbers.push(epochs.current)
  }
  return { epochs, numbers, entries }
}

test('the epoch is 0 until the first restore', async () => {
  const { epochs } = await after([])
  assert.deepEqual([epochs.current, epochs.at(1, 5), epochs.check(0, CALLER)], [0, 0, undefined])
  assert.deepEqual(epochs.endOf(1, 0, 9), { leaderEpoch: 0, endOffset: 9 })
})

test('a restore that goes back further also cuts the earlier epochs', async () => {
  const { epochs, numbers } = await after([
    [NOW_MS, { 1: 10, 2: 10 }],
    [NOW_MS + 5000, { 1: 20, 2: 4, 3: 7 }],
  ])
  const [first, second] = numbers as [number, number]
  const at = (log: number, ...offsets: number[]) => offsets.map((offset) => epochs.at(log, offset))
  assert.deepEqual(at(1, 9, 10, 19, 20), [0, first, first, second])
  assert.deepEqual(at(2, 3, 4, 10), [0, second, second])
  assert.deepEqual(at(3, 0, 7), [first, second])
  assert.deepEqual(at(4, 0), [second])
  const ends = (log: number | undefined) => [0, first, second].map((epoch) => epochs.endOf(log, epoch, 30).endOffset)
  assert.deepEqual([1, 2, 3, undefined].map(ends), [
    [10, 20, 30],
    [4, 4, 30],
    [0, 7, 30],
    [0, 0, 30],
  ])
  assert.deepEqual(epochs.endOf(1, first + 1, 30), { leaderEpoch: first, endOffset: 20 }, 'the epoch of an abandoned restore')
})

test('epochs rise and fit 31 bits whatever the clock says', async () => {
  const { numbers } = await after([0, NOW_MS, NOW_MS, 0, Date.UTC(2200, 0), NOW_MS].map((nowMs) => [nowMs, {}]))
  assert.ok(numbers.every((epoch, at) => epoch > (numbers[at - 1] ?? 0) && epoch < 2 ** 31))
})

test('the ends of 100,000 logs fit in the table', async () => {
  const { epochs, entries } = await after([[NOW_MS, Object.fromEntries(Array.from({ length: 100_000 }, (_, log) => [log, 2 ** 50 + log]))]])
  assert.ok([...entries.values()].every((entry) => JSON.stringify(entry).length < KV_LIMITS.valueBytesMax))
  for (const log of [0, 4096, 99_999]) assert.equal(epochs.endOf(log, 0, 2 ** 51).endOffset, 2 ** 50 + log)
})
