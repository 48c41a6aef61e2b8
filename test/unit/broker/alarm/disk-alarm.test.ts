// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { DiskAlarm } from '../../../../src/broker/alarm/disk-alarm.ts'
import { HandClock } from '../../hand-clock.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }

class Fixture {
  readonly clock = new HandClock()
  free: number | Error = 1000
  readonly #disk = { space: async () => ({ freeBytes: this.#measure(), sizeBytes: 10_000 }) }
  readonly alarm = new DiskAlarm(this.clock, this.#disk, SILENT, { report: () => undefined }, 100, false, () => 0)

  async setFree(free: number | Error): Promise<void> {
    this.free = free
    this.clock.pass(1000)
    await nextTurn()
  }

  #measure(): number {
    if (typeof this.free === 'number') return this.free
    throw this.free
  }
}

test('the disk alarm is raised below the minimum, clears 10 % above it, and notifies waiters once', async () => {
  const fixture = new Fixture()
  await fixture.alarm.start()
  let resumed = 0
  const publisher = { resumeReading: () => resumed++ }
  const gone = { resumeReading: () => assert.fail('it has left') }
  await fixture.setFree(100)
  assert.equal(fixture.alarm.raised, false)
  await fixture.setFree(99)
  assert.equal(fixture.alarm.raised, true)
  fixture.alarm.wait(publisher)
  fixture.alarm.wait(gone)
  fixture.alarm.forget(gone)
  await fixture.setFree(109)
  assert.deepEqual([fixture.alarm.raised, resumed], [true, 0])
  await fixture.setFree(110)
  await fixture.setFree(1000)
  assert.deepEqual([fixture.alarm.raised, resumed], [false, 1])
})

test('a disk that cannot be measured changes nothing, and is measured again', async () => {
  const fixture = new Fixture()
  await fixture.alarm.start()
  await fixture.setFree(10)
  await fixture.setFree(new PlatformError(ERROR_CODES.diskFailed, 'statfs failed'))
  assert.equal(fixture.alarm.raised, true)
  await fixture.setFree(500)
  assert.equal(fixture.alarm.raised, false)
})

test('disabling the disk alarm clears it, and stopping it leaves no timer', async () => {
  const fixture = new Fixture()
  await fixture.alarm.start()
  await fixture.setFree(10)
  fixture.alarm.freeMinBytes = 0
  await fixture.setFree(10)
  assert.equal(fixture.alarm.raised, false)
  fixture.alarm.stop()
  assert.equal(fixture.clock.timerCount, 0)
})

test('fast publishers are paused while a compaction of all tables still fits', async () => {
  const clock = new HandClock()
  const sizeBytes = 200_000_000
  let tableBytes = 50_000_000
  const disk = { space: async () => ({ freeBytes: sizeBytes - tableBytes, sizeBytes }) }
  const alarm = new DiskAlarm(clock, disk, SILENT, { report: () => undefined }, Number.POSITIVE_INFINITY, false, () => tableBytes)
  await alarm.start()
  while (!alarm.raised) {
    tableBytes += 1_000_000
    clock.pass(10)
    await nextTurn()
  }
  assert.ok(tableBytes < sizeBytes / 2, `${tableBytes} bytes of tables`)
})
