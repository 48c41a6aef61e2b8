// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { collectRisks, RISK_CHECK_MS } from '#base/compatibility/rollback-risk'
import { HandClock } from '../../hand-clock.ts'

test('a source that fails or hangs is listed, beside the risks of the others', async () => {
  const clock = new HandClock()
  const collecting = collectRisks(clock, [
    { name: 'throws', rollbackRisks: () => assert.fail('a bug') },
    { name: 'rejects', rollbackRisks: () => Promise.reject(new Error('no disk')) },
    { name: 'hangs', rollbackRisks: () => new Promise(() => {}) },
    { name: 'has none' },
    { name: 'works', rollbackRisks: async () => ['a risk'] },
  ])
  await new Promise(setImmediate)
  clock.pass(RISK_CHECK_MS)
  assert.deepEqual(await collecting, [
    'not examined: throws: a bug',
    'not examined: rejects: no disk',
    `not examined: hangs: no result within ${RISK_CHECK_MS} ms`,
    'a risk',
  ])
})
