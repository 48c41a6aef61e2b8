// SPDX-License-Identifier: Apache-2.0
// Retention holds beyond the sizes that are kept exactly.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { InFlightRecords } from '../../../../src/engine/unread/in-flight-records.ts'
import { EXACT_FILTERS_MAX, RetentionHoldTable, TopicFocus } from '../../../../src/engine/unread/retention-hold-table.ts'

const ENDS = new Map([0, 1].map((log) => [log, 2 ** 40]))
const RECENT = 2 ** 40 - 1_000_000

test('offline filters beyond the exact table keep their positions, and hold no other topics', () => {
  const holds = new RetentionHoldTable(ENDS)
  const count = EXACT_FILTERS_MAX + 2_000
  for (let at = 0; at < count; at++) holds.offline(at % 2 === 0 ? `d/${at}/in` : `d/${at}/#`, new Map([[0, RECENT + at]]))
  for (let at = count - 3_000; at < count; at++) {
    assert.deepEqual(
      [0, 1, 2].map((log) => holds.heldFrom(log, `d/${at}/in`)),
      [RECENT + at, 0, 0],
    )
    assert.equal(holds.heldFrom(0, `d/${at}/out`), at % 2 === 0 ? Number.POSITIVE_INFINITY : RECENT + at)
  }
  for (const position of [RECENT + 9, RECENT + 5, RECENT + 7]) holds.offline('common', new Map([[0, position]]))
  assert.equal(holds.heldFrom(0, 'common'), RECENT + 5)
})

test('beyond the exact table, the readers of a topic in focus are named, and no number of shapes holds other topics', () => {
  const holds = new RetentionHoldTable(ENDS, new TopicFocus(['plant/1']))
  const reader = (name: string) => ({ kind: 'session', name, release: [] }) as const
  for (let at = 0; at < EXACT_FILTERS_MAX + 10; at++) holds.offline(`d/${at}`, new Map(), reader(`${at}`))
  for (let at = 0; at < 2_048; at++)
    holds.offline(`s/${Array.from(at.toString(2), (bit) => (bit === '1' ? '+' : 'x')).join('/')}`, new Map())
  for (let at = 0; at < 20; at++) holds.offline('plant/#', new Map([[0, at === 13 ? 5 : RECENT]]), reader(`plant-${at}`))
  assert.deepEqual(holds.holdersOf(0, 'plant/1', 100), [{ filter: 'plant/#', readers: [reader('plant-13')] }])
  assert.deepEqual([holds.heldFrom(0, 'other'), holds.heldFrom(0, `s/1${'/1'.repeat(10)}`)], [Number.POSITIVE_INFINITY, 0])
  assert.deepEqual([holds.isApproximate(0, `d/${EXACT_FILTERS_MAX + 1}`, 100), holds.isApproximate(0, 'plant/1', 100)], [true, false])
})

test('in-flight records stay held when there are too many to list', () => {
  const holds = new InFlightRecords()
  for (let at = 0; at < 100_000; at++) holds.add(0, RECENT + at * 3)
  for (let at = 0; at < 100_000; at += 997) assert.equal(holds.overlaps(0, RECENT + at * 3, RECENT + at * 3 + 1), true)
  assert.deepEqual([holds.overlaps(0, RECENT - 500, RECENT - 100), holds.overlaps(1, RECENT, RECENT + 9)], [false, false])
})
