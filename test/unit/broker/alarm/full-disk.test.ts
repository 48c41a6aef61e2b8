// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Logger } from '#base/port/logger'
import { FullDisk } from '../../../../src/broker/alarm/full-disk.ts'
import { HandClock } from '../../hand-clock.ts'

function setUp() {
  const clock = new HandClock()
  const lines: string[] = []
  const logger: Logger = { log: (level, text) => void lines.push(`${level} ${text}`), scope: () => logger }
  const disk = new FullDisk(clock, logger)
  /** Polls the disk ten times a second. */
  const pass = (ms: number, hasRoom: boolean): void => {
    for (let left = ms; left > 0; left -= 100) {
      clock.pass(100)
      disk.update(hasRoom)
    }
  }
  return { disk, lines, pass }
}

test('clients are refused while the disk stays full, but not when it is only briefly full', () => {
  const { disk, pass } = setUp()
  pass(500, false)
  assert.equal(disk.refuses(), false)
  pass(100, true)
  pass(900, false)
  assert.equal(disk.refuses(), false)
  pass(500, false)
  assert.equal(disk.refuses(), true)
  pass(100, true)
  assert.equal(disk.refuses(), false)
})

test('a full disk refuses a connecting client once, and leaves established clients connected', async () => {
  const { disk, pass } = setUp()
  const refused: string[] = []
  const newcomer = (name: string) => ({ reject: () => void refused.push(name) })
  await disk.during(newcomer('served'), Promise.resolve())
  let done = (): void => undefined
  const opening = disk.during(newcomer('waits'), new Promise<void>((resolve) => (done = resolve)))
  pass(5_000, false)
  assert.deepEqual(refused, ['waits'])
  done()
  await opening
})

test('refusals log one line a minute, regardless of their number', () => {
  const { disk, lines, pass } = setUp()
  for (let minute = 0; minute < 3; minute++) {
    pass(60_000, false)
    for (let at = 0; at < 1000; at++) disk.refuses()
  }
  assert.equal(lines.length, 3)
  pass(100, true)
  assert.match(lines.at(-1) ?? '', /space is available again/)
})
