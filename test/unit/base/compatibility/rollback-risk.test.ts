// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeRisks } from '#base/compatibility/rollback-risk'

const RISKS = [
  { since: 11, text: 'old' },
  { since: 12, text: 'new' },
]

test('a risk is listed if a release that can still take over has it, and names that release unless it ran last', () => {
  assert.deepEqual(describeRisks(RISKS, 10, 10), ['old', 'new'])
  assert.deepEqual(describeRisks(RISKS, 10, 11), ['only with 0.2.0: old', 'new'])
  assert.deepEqual(describeRisks(RISKS, 11, 11), ['new'])
})
