// SPDX-License-Identifier: Apache-2.0
// Periodic checks on shared timers.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { always, Poller, poll } from '#base/async/poller'
import { ManualClock } from '../../raft/log/manual-clock.ts'

test('checks that begin at different times share one timer, which ends with the last of them', (t) => {
  const clock = new ManualClock()
  const timers = t.mock.method(clock, 'after').mock
  const poller = new Poller(clock, 10)
  const firedMs: number[] = []
  for (let count = 0; count < 3; count++) {
    poller.poll(100, () => firedMs.push(clock.monotonic()), always)
    assert.equal(timers.callCount(), 1)
    clock.advance(30)
  }
  timers.resetCalls()
  clock.advance(100)
  assert.deepEqual([firedMs, timers.callCount()], [[90, 90, 90], 0])
})

test('a check that is cancelled during a tick does not fire, and one that is added waits for the next', () => {
  const clock = new ManualClock()
  const poller = new Poller(clock)
  const fired: string[] = []
  const replace = (): void => {
    poller.poll(100, () => fired.push(`added ${clock.monotonic()}`), always)
    second.cancel()
  }
  poller.poll(100, replace, always)
  const second = poller.poll(100, () => fired.push('cancelled'), always)
  clock.advance(100)
  clock.advance(100)
  assert.deepEqual(fired, ['added 200'])
})

for (const isShared of [true, false])
  test(`a check fires once, at the first tick at which it is due, ${isShared ? 'with' : 'without'} a poller`, () => {
    const manual = new ManualClock()
    const clock = Object.assign(manual, { poller: isShared ? new Poller(manual) : undefined })
    const firedMs: number[] = []
    poll(
      clock,
      100,
      () => firedMs.push(clock.monotonic()),
      () => clock.monotonic() > 250,
    )
    for (let ticks = 0; ticks < 5; ticks++) clock.advance(100)
    assert.deepEqual(firedMs, [300])
  })
