// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { blockingVoters } from '../../../../src/engine/cluster/blocking-voters.ts'

const OK = { isUp: true, isFull: false, isOverBudget: false }
const FULL = { ...OK, isFull: true }
const OVER_BUDGET = { ...OK, isOverBudget: true }

/** The first voter leads. */
const CASES = [
  ['one full follower of three blocks nothing', [OK, OK, FULL], [], []],
  ['the budget of a follower that is left behind does not apply', [OK, OK, { ...FULL, isOverBudget: true }], [], []],
  ['two full followers of five block nothing', [OK, OK, OK, FULL, FULL], [], []],
  ['two full followers of three block publishers', [OK, FULL, FULL], [2, 3], []],
  ['a full follower blocks publishers while the other is down', [OK, { ...OK, isUp: false }, FULL], [3], []],
  ['a full leader blocks publishers', [FULL, OK, OK], [1], []],
  ['the budget of a follower applies unless it is down', [OK, OVER_BUDGET, { ...OVER_BUDGET, isUp: false }], [], [2]],
] as const

for (const [title, disks, full, overBudget] of CASES)
  test(title, () => {
    const voters = disks.map((disk, at) => ({ ...disk, id: at + 1 }))
    assert.deepEqual(blockingVoters(1, voters), { full, overBudget })
  })
