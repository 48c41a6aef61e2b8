// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { collectRisks, describeRisks, RISK_CHECK_MS, riskOf } from '#base/compatibility/rollback-risk'
import { HandClock } from '../../hand-clock.ts'

const RISKS = [
  { since: 11, text: 'old' },
  { since: 12, text: 'new' },
]

test('a risk is listed if a release that can still take over has it, and names that release unless it ran last', () => {
  assert.deepEqual(describeRisks(RISKS, 10, 10), ['old', 'new'])
  assert.deepEqual(describeRisks(RISKS, 10, 11), ['only with 0.2.0: old', 'new'])
  assert.deepEqual(describeRisks(RISKS, 11, 11), ['new'])
})

test('a source that fails or hangs is listed for every release, beside the risks of the others', async () => {
  const clock = new HandClock()
  const collecting = collectRisks(clock, [
    { name: 'throws', rollbackRisks: () => assert.fail('a bug') },
    { name: 'rejects', rollbackRisks: () => Promise.reject(new Error('no disk')) },
    { name: 'hangs', rollbackRisks: () => new Promise(() => {}) },
    { name: 'has none' },
    { name: 'works', rollbackRisks: () => RISKS },
  ])
  await new Promise(setImmediate)
  clock.pass(RISK_CHECK_MS)
  const risks = (await collecting).map((risk) => riskOf('acme', risk))
  assert.deepEqual(describeRisks(risks, 11, 11), [
    'not examined: acme: throws: a bug',
    'not examined: acme: rejects: no disk',
    `not examined: acme: hangs: no result within ${RISK_CHECK_MS} ms`,
    'acme: new',
  ])
})
