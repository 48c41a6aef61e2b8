// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HeapBudget } from '../../../../src/broker/alarm/heap-budget.ts'
import { HandClock } from '../../hand-clock.ts'

const MIB = 1024 * 1024

function setUp() {
  const clock = new HandClock()
  const heap = { liveBytes: 0, garbageBytes: 0, collections: 0 }
  const memory = {
    residentBytes: () => 0,
    usedBytes: () => 0,
    heapBytes: () => heap.liveBytes + heap.garbageBytes,
    collect: () => {
      heap.garbageBytes = 0
      heap.collections++
    },
    machineBytes: 2 ** 40,
    heapBytesMax: 148 * MIB,
  }
  return { clock, heap, budget: new HeapBudget(clock, memory) }
}

test('long-lived allocations are refused before the heap is full, and accepted again once memory is free', () => {
  const { clock, heap, budget } = setUp()
  while (budget.take(1024)) heap.liveBytes += 1024
  assert.ok(heap.liveBytes > 60 * MIB && heap.liveBytes < 75 * MIB, `${heap.liveBytes} bytes`)
  heap.liveBytes /= 2
  clock.pass(10_000)
  assert.equal(budget.take(1024), true)
})

test('garbage causes no refusals, and not every refusal triggers a collection', () => {
  const { heap, budget } = setUp()
  heap.garbageBytes = 90 * MIB
  assert.equal(budget.take(1024), true)
  assert.equal(heap.collections, 1)
  heap.liveBytes = 90 * MIB
  for (let at = 0; at < 100; at++) budget.take(MIB)
  assert.deepEqual([budget.take(1024), heap.collections], [false, 1])
})
