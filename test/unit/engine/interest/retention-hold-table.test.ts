// SPDX-License-Identifier: Apache-2.0
// Retention holds beyond the sizes that are kept exactly.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EXACT_FILTERS_MAX, RetentionHoldTable } from '../../../../src/engine/interest/retention-hold-table.ts'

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

test('in-flight records stay held when there are too many to list', () => {
  const holds = new RetentionHoldTable(ENDS)
  for (let at = 0; at < 100_000; at++) holds.inFlight(0, RECENT + at * 3)
  for (let at = 0; at < 100_000; at += 997) assert.equal(holds.isInFlight(0, RECENT + at * 3, RECENT + at * 3 + 1), true)
  assert.deepEqual([holds.isInFlight(0, RECENT - 500, RECENT - 100), holds.isInFlight(1, RECENT, RECENT + 9)], [false, false])
})
