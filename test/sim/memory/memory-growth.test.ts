// SPDX-License-Identifier: Apache-2.0
// The heap is measured in a process of its own, without the test runner's hooks.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'

it('engines and brokers under churn grow only in caches that have a limit', () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [fileURLToPath(new URL('main.js', import.meta.url))], { encoding: 'utf8' })
  assert.equal(status, 0, stdout + stderr)
})
