// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Backoff, backoffMs } from '#base/async/backoff'

const POLICY = { initialMs: 50, maxMs: 301 }

test('the delay doubles up to its cap, and starts over after a reset', () => {
  const backoff = new Backoff(POLICY)
  assert.deepEqual(
    Array.from({ length: 5 }, () => backoff.next()),
    [50, 100, 200, 301, 301],
  )
  backoff.reset()
  assert.equal(backoff.next(), 50)
})

test('jitter stays between half of the cap and the cap, however many retries there were', () => {
  assert.equal(backoffMs(POLICY, 5_000, { range: Math.min }), 151)
  assert.equal(backoffMs(POLICY, 5_000, { range: Math.max }), 301)
})
