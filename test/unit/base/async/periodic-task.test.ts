// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { PeriodicTask } from '#base/async/periodic-task'
import { sleep } from '#base/async/sleep'
import { HandClock } from '../../hand-clock.ts'

test('a task keeps one schedule if it is started twice, or stopped and started during a run', async () => {
  const clock = new HandClock()
  const startsMs: number[] = []
  const task = new PeriodicTask(clock, 5_000, async () => {
    startsMs.push(clock.nowMs)
    await sleep(clock, 2_000)
  })
  task.start()
  task.start()
  for (let second = 1; second <= 20; second++) {
    clock.pass(1_000)
    await setImmediate()
    if (second !== 6) continue
    task.stop()
    task.start()
  }
  assert.deepEqual(startsMs, [5_000, 12_000, 19_000])
})
