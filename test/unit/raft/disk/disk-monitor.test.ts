// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Kv } from '#base/port/kv'
import { DiskMonitor, MonitoredKv } from '#raft'
import { settled } from '../fakes.ts'
import { ManualClock } from '../log/manual-clock.ts'

function setUp() {
  const clock = new ManualClock()
  const alarm: { problem: string | undefined } = { problem: undefined }
  const monitor = new DiskMonitor(
    clock,
    { report: (_name, problem) => Object.assign(alarm, { problem }) },
    () => false,
    () => false,
  )
  const pass = (durationMs: number): void => {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 100) clock.advance(100)
  }
  const operate = (durationMs: number, count = 1): void => {
    for (let done = 0; done < count; done++) {
      const end = monitor.begin()
      pass(durationMs)
      end()
    }
  }
  return { clock, alarm, monitor, pass, operate }
}

test('a hanging operation raises the alarm after two seconds, which clears five seconds after it has ended', () => {
  const { alarm, monitor, pass } = setUp()
  const end = monitor.begin()
  pass(1_900)
  assert.equal(monitor.isSlow, false)
  pass(100)
  assert.deepEqual([monitor.isSlow, monitor.isHung, monitor.unready()], [true, true, undefined])
  assert.match(alarm.problem ?? '', /take 2\.0 s/)
  end()
  pass(4_900)
  assert.deepEqual([monitor.isSlow, monitor.isHung], [true, false])
  pass(100)
  assert.deepEqual([monitor.isSlow, monitor.latencyMs, alarm.problem], [false, 0, undefined])
})

test('a hang of ten seconds makes the node unready until the disk has recovered', () => {
  const { monitor, pass, operate } = setUp()
  operate(10_000)
  assert.match(monitor.unready() ?? '', /more than 10 s/)
  pass(5_000)
  assert.equal(monitor.unready(), undefined)
})

test('a run of slow syncs counts like a hang, but a busy disk and occasional pauses do not', () => {
  const { monitor, pass, operate } = setUp()
  operate(400, 50)
  assert.equal(monitor.isSlow, false)
  for (let round = 0; round < 5; round++) {
    operate(1_500)
    assert.equal(monitor.isSlow, false)
    pass(5_000)
  }
  operate(600, 4)
  assert.deepEqual([monitor.isSlow, monitor.isHung], [true, false])
})

test('quick operations do not hide one that hangs in another file', () => {
  const { monitor, operate } = setUp()
  monitor.begin()
  operate(100, 20)
  assert.equal(monitor.isSlow, true)
})

test('time for which the process was suspended or starved does not count', () => {
  const { clock, monitor } = setUp()
  monitor.begin()
  clock.advance(60_000)
  for (let turn = 0; turn < 100; turn++) clock.advance(400)
  assert.deepEqual([monitor.isSlow, monitor.latencyMs], [false, 0])
})

test('a queue of quick store writes is not slow, but one that stops moving is', async () => {
  const { monitor, pass } = setUp()
  const queued: (() => void)[] = []
  const store: Pick<Kv, 'write'> = { write: () => new Promise((resolve) => queued.push(resolve)) }
  const kv = new MonitoredKv(store as Kv, monitor)
  for (let count = 0; count < 50; count++) void kv.write([], { sync: false })
  for (const finish of queued.slice(1)) {
    pass(200)
    finish()
    await settled()
  }
  assert.equal(monitor.isSlow, false)
  pass(2_000)
  assert.equal(monitor.isSlow, true)
})
