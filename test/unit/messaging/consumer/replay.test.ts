// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { parseRfc3339 } from '#base/text/rfc3339'
import { type ReplayStart, replayStarts } from '../../../../src/messaging/consumer/replay.ts'
import { NO_SPLITS } from '../local-logs.ts'

describe('RFC 3339 times', () => {
  const VALID = [
    '1970-01-01T00:00:00Z',
    '1985-04-12T23:20:50.52Z',
    '1996-12-19T16:39:57-08:00',
    '2000-02-29T12:00:00.001+05:30',
    '2026-12-31t23:59:59z',
    '1969-07-20 20:17:40Z',
    '0001-01-01T00:00:00Z',
    '9999-12-31T23:59:59.999Z',
  ]
  for (const text of VALID) {
    it(`${text} parses to the same time as with Date`, () => {
      assert.equal(parseRfc3339(text), Date.parse(text.replace(' ', 'T').toUpperCase()))
    })
  }

  it('every day of four centuries', () => {
    for (let day = Date.UTC(1900, 0, 1); day < Date.UTC(2300, 0, 1); day += 86_400_000) {
      const text = new Date(day).toISOString()
      assert.equal(parseRfc3339(text), day, text)
    }
  })

  it('section 5.6: a leap second', () => {
    assert.equal(parseRfc3339('1990-12-31T23:59:60Z'), Date.UTC(1991, 0, 1))
  })

  const INVALID = ['', '2026-01-01', '2026-01-01T00:00:00', '2026-13-01T00:00:00Z', '2026-02-29T00:00:00Z', '1900-02-29T00:00:00Z']
  for (const text of [...INVALID, '2026-01-00T00:00:00Z', '2026-01-01T24:00:00Z', '2026-01-01T00:60:00Z', '2026-01-01T00:00:00+24:00']) {
    it(`'${text}' is rejected`, () => {
      assert.equal(parseRfc3339(text), undefined)
    })
  }
})

describe('D8: where a replay begins', () => {
  const DURABLE = new Set([0, 1])
  const BEGAN = [
    { log: 0, position: 100 },
    { log: 1, position: 7 },
    { log: 2, position: 50 },
  ]
  const store = {
    extent: (log: number) => ({ first: log === 0 ? 10 : 0, end: 1000 }),
    positionAt: async (log: number, timeMs: number) => log * 5 + timeMs,
  }
  const starts = async (start: ReplayStart) =>
    (await replayStarts({ ...store, lineage: NO_SPLITS }, DURABLE, '#', start, BEGAN)).map(({ log, position }) => [log, position])

  it('earliest: at the first retained record of each durable log', async () => {
    assert.deepEqual(await starts({ kind: 'earliest' }), [
      [0, 10],
      [1, 0],
    ])
  })

  it('latest: where the subscription took effect, so that no later record is missed', async () => {
    assert.deepEqual(await starts({ kind: 'latest' }), [
      [0, 100],
      [1, 7],
    ])
  })

  it('an offset: at that offset in every log, clamped between the log start and the subscription start', async () => {
    assert.deepEqual(await starts({ kind: 'offset', offset: 5 }), [
      [0, 10],
      [1, 5],
    ])
    assert.deepEqual(await starts({ kind: 'offset', offset: Number.MAX_SAFE_INTEGER }), [
      [0, 100],
      [1, 7],
    ])
  })

  it('a timestamp: at the position that the log looks up', async () => {
    assert.deepEqual(await starts({ kind: 'time', timeMs: 1 }), [
      [0, 10],
      [1, 6],
    ])
  })
})
