// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInSmallHeap } from '../small-heap.ts'

test('loading, binding, unbinding and deleting cost the same per binding with ten times as many', () => {
  const factors = Object.entries(
    runInSmallHeap<Record<string, number>>(new URL('./binding-cost.js', import.meta.url), 'growthFactors', 300),
  )
  assert.equal(factors.length, 15)
  assert.deepEqual(
    factors.filter(([, factor]) => !(factor > 0.5 && factor < 1.5)),
    [],
  )
})
