// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RateLimit } from '../../../src/base/rate-limit.ts'
import { HandClock } from '../hand-clock.ts'

test("a burst of one second's allowance passes, and the excess is delayed", () => {
  const clock = new HandClock()
  const limit = new RateLimit(clock)
  assert.equal(limit.take(100, 100), 0)
  assert.equal(limit.take(50, 100), 500)
  clock.pass(500)
  assert.equal(limit.take(1, 100), 10)
})

test('usage over any period is at most the rate plus a one-second burst', () => {
  const clock = new HandClock()
  const limit = new RateLimit(clock)
  let taken = 0
  while (clock.nowMs < 60_000) {
    taken += 37
    clock.pass(limit.take(37, 100))
  }
  assert.ok(taken >= 6000 && taken <= 6137, `${taken}`)
})

test('idle time accumulates at most one second of allowance', () => {
  const clock = new HandClock()
  const limit = new RateLimit(clock)
  limit.take(100, 100)
  clock.pass(3_600_000)
  assert.equal(limit.take(100, 100), 0)
  assert.equal(limit.take(1, 100), 10)
})

test('a rate of 0 is unlimited, and changing the rate resets the bucket', () => {
  const limit = new RateLimit(new HandClock())
  assert.equal(limit.take(1_000_000, 100), 9_999_000)
  assert.equal(limit.take(1_000_000, 0), 0)
  assert.equal(limit.take(10, 10), 0)
  assert.equal(limit.take(20, 20), 0)
})
