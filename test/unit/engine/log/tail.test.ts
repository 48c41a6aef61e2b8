// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Tail, TailBudget } from '../../../../src/engine/log/tail.ts'
import { packedBatch } from '../packed-samples.ts'

const BATCH = packedBatch('t', ['k=v'])

/** Tails of stored logs, whose budget holds `batches`. */
function tailsOf(count: number, batches: number): Tail[] {
  const sample = new Tail(new TailBudget(Number.POSITIVE_INFINITY, () => {}), 0, false)
  sample.append(BATCH, 0, 1)
  const budget = new TailBudget(batches * sample.sizeBytes, () => {})
  return Array.from({ length: count }, () => new Tail(budget, 0, false))
}

function appendStored(tail: Tail): void {
  tail.append(BATCH, tail.end, tail.end + 1)
  tail.storedTo(tail.end)
}

test('the oldest stored batch is evicted first, also after a tail has dropped batches by itself', () => {
  const [unstored, a, b] = tailsOf(3, 4) as [Tail, Tail, Tail]
  unstored.append(BATCH, 0, 1)
  for (const tail of [a, b, a]) appendStored(tail)
  a.evictStored(1)
  for (const tail of [b, b]) appendStored(tail)
  assert.deepEqual([unstored.first, a.first, b.first], [0, 1, 1])
  unstored.storedTo(1)
  appendStored(b)
  assert.deepEqual([unstored.first, a.first, b.first], [1, 1, 1])
})

test('an eviction does not visit every tail', (context) => {
  const tails = tailsOf(1000, 1000)
  for (const tail of tails) appendStored(tail)
  const visits = context.mock.method(Tail.prototype, 'oldestEvictable')
  appendStored(tails[500] as Tail)
  assert.deepEqual([tails[0]?.count, visits.mock.callCount()], [0, 2])
})
