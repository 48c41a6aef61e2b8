// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TimerGrid } from '#base/async/timer-grid'
import { HandClock } from '../../hand-clock.ts'

test('timers share a point of the grid, never fire early, and can cancel each other', (context) => {
  const clock = new HandClock()
  const { mock } = context.mock.method(clock, 'after')
  const [grid, fired] = [new TimerGrid(clock, 50), [] as string[]]
  grid.after(110, () => fired.push('cancelled alone')).cancel()
  grid.after(110, () => second.cancel())
  const second = grid.after(120, () => fired.push('cancelled'))
  grid.after(149, () => fired.push('third'))
  clock.pass(148)
  assert.equal(fired.length, 0)
  clock.pass(2)
  assert.deepEqual([fired, mock.callCount()], [['third'], 2])
})
