// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { PendingStarts } from '../../../../src/engine/interest/pending-starts.ts'

const LOG = 7

/** The log has one record per second of wall time. */
function setUp() {
  const time = { elapsedMs: 0, startMs: 50_000 }
  const clock = { monotonic: () => time.elapsedMs, realtime: () => time.startMs + time.elapsedMs, after: () => ({ cancel() {} }) }
  const log = { end: 0, answers: true, isCorrupt: false }
  const starts = new PendingStarts(clock as unknown as Clock, {
    catchUp: async () => log.answers,
    endOf: () => log.end,
    positionAt: async (_, timeMs) => {
      if (log.isCorrupt) throw new PlatformError(ERROR_CODES.dataDamaged, 'corrupt')
      return timeMs / 1000
    },
  })
  const readAtEnd = (end: number): Promise<void> => {
    log.end = end
    return starts.afterSettling(LOG, Promise.resolve())
  }
  return { time, log, starts, readAtEnd }
}

test('each start settles a second before its time, and never past the end', async () => {
  const { time, starts, readAtEnd } = setUp()
  const first = starts.add(LOG)
  time.elapsedMs = 30_000
  const second = starts.add(LOG)
  await readAtEnd(60)
  assert.deepEqual([first.position, second.position, first.isPending, starts.has(LOG)], [49, 60, false, false])
})

test('a clock that is set back moves the start back', async () => {
  const { time, starts, readAtEnd } = setUp()
  const start = starts.add(LOG)
  time.startMs = 20_000
  await readAtEnd(60)
  assert.equal(start.position, 19)
})

test('reads fail while the log is silent, but not for a corrupt time index', async () => {
  const { log, starts, readAtEnd } = setUp()
  const start = starts.add(LOG)
  log.answers = false
  await assert.rejects(readAtEnd(60), { code: ERROR_CODES.notReady })
  Object.assign(log, { answers: true, isCorrupt: true })
  await readAtEnd(60)
  assert.deepEqual([start.position, start.isPending], [0, false])
})
