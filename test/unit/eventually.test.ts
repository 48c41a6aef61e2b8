// SPDX-License-Identifier: Apache-2.0
// The wait helper of the tests.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually, until } from '../cluster/eventually.ts'
import { rememberLog } from '../cluster/node-logs.ts'

test('a wait resolves with the first result, zero included', async () => {
  const results = [false, undefined, 0]
  assert.equal(await until(() => results.shift()), 0)
})

test('a timeout reports the last failed assertion and the logs of the nodes', async () => {
  rememberLog('node 1', () => 'no quorum\n')
  await assert.rejects(
    eventually(() => assert.fail('not ready'), { timeoutMs: 10 }),
    /not ready\n--- log of node 1\nno quorum/,
  )
})

test('the deadline ends an attempt that hangs', async () => {
  await assert.rejects(
    until(() => new Promise(() => {}), { timeoutMs: 10 }),
    /timed out/,
  )
})

test('only failed assertions are retried', async () => {
  await assert.rejects(
    eventually(() => JSON.parse('{')),
    SyntaxError,
  )
})
