// SPDX-License-Identifier: Apache-2.0
// The lifetime of a value in an idle cache.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { idleCache } from '#base/async/idle-cache'
import { HandClock } from '../../hand-clock.ts'

test('a value stays while it is used, and is built again after a pause', () => {
  const clock = new HandClock()
  let builds = 0
  const get = idleCache(clock, 100, () => ++builds)
  assert.equal(builds, 0)
  for (let step = 0; step < 10; step++) {
    assert.equal(get(), 1)
    clock.pass(50)
  }
  for (let step = 0; step < 4; step++) clock.pass(50)
  assert.equal(get(), 2)
})
