// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Logger } from '#base/port/logger'
import { HeapBudget } from '../../../../src/broker/alarm/heap-budget.ts'
import { MemoryAlarm } from '../../../../src/broker/alarm/memory-alarm.ts'
import { HandClock } from '../../hand-clock.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }

function setUp(highBytes: number, heapBytesMax = 900) {
  const clock = new HandClock()
  let residentBytes = 0
  const memory = {
    residentBytes: () => residentBytes,
    usedBytes: () => residentBytes,
    heapBytes: () => Number.NEGATIVE_INFINITY,
    collect: () => undefined,
    machineBytes: 1000,
    heapBytesMax,
  }
  const alarm = new MemoryAlarm(clock, memory, new HeapBudget(clock, memory), SILENT, { report: () => undefined }, highBytes, () => 0)
  alarm.start()
  const setResident = (bytes: number): boolean => {
    residentBytes = bytes
    clock.pass(1000)
    return alarm.raised
  }
  return { clock, alarm, setResident }
}

test('the memory alarm is raised above the watermark, clears well below it, and notifies waiters once', () => {
  const { alarm, setResident } = setUp(600)
  let resumed = 0
  assert.deepEqual([setResident(600), setResident(601)], [false, true])
  alarm.wait({ resumeReading: () => resumed++ })
  const gone = { resumeReading: () => assert.fail('it has left') }
  alarm.wait(gone)
  alarm.forget(gone)
  assert.deepEqual([setResident(571), resumed], [true, 0])
  assert.deepEqual([setResident(569), resumed], [false, 1])
  assert.deepEqual([setResident(601), setResident(569), resumed], [true, false, 1])
})

test('the default watermark is a fraction of system memory, capped by the heap limit', () => {
  assert.equal(setUp(Number.POSITIVE_INFINITY).alarm.watermarkBytes, 800)
  assert.equal(setUp(Number.POSITIVE_INFINITY, 500).alarm.watermarkBytes, 500)
})

test('disabling the memory alarm clears it, and stopping it leaves no timer', () => {
  const { clock, alarm, setResident } = setUp(600)
  assert.equal(setResident(700), true)
  alarm.highBytes = 0
  assert.equal(setResident(700), false)
  alarm.stop()
  assert.equal(clock.timerCount, 0)
})

/** A process whose memory is not all in use. */
function setUpUsage() {
  const clock = new HandClock()
  const now = { residentBytes: 200, usedBytes: 100 }
  const memory = {
    residentBytes: () => now.residentBytes,
    usedBytes: () => now.usedBytes,
    heapBytes: () => Number.NEGATIVE_INFINITY,
    collect: () => undefined,
    machineBytes: 1000,
    heapBytesMax: 1000,
  }
  const alarm = new MemoryAlarm(clock, memory, new HeapBudget(clock, memory), SILENT, { report: () => undefined }, 600, () => 0)
  alarm.start()
  return (residentBytes: number, usedBytes: number): boolean => {
    Object.assign(now, { residentBytes, usedBytes })
    clock.pass(1000)
    return alarm.raised
  }
}

test('the alarm clears once memory is freed, even if the resident size stays high', () => {
  const raisedWith = setUpUsage()
  assert.equal(raisedWith(700, 600), true)
  assert.equal(raisedWith(700, 500), true)
  assert.equal(raisedWith(700, 300), false)
  assert.equal(raisedWith(700, 550), true, 'it is used again')
})

test('the alarm also clears if the process grew right after a collection, so that free memory was counted as overhead', () => {
  const raisedWith = setUpUsage()
  assert.equal(raisedWith(800, 200), true)
  let checks = 1
  while (raisedWith(800, 100)) checks++
  assert.ok(checks < 10, `${checks} checks`)
  assert.equal(raisedWith(900, 100), true, 'growth is measured from a new baseline')
})
