// SPDX-License-Identifier: Apache-2.0
// The counts are taken in a process of their own, because the test runner's hooks allocate memory for every promise.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'

it('commits, store calls, socket writes and allocations of the main paths are at most 10 % above the recorded ones', () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [fileURLToPath(new URL('main.js', import.meta.url))], { encoding: 'utf8' })
  assert.equal(status, 0, `${stdout}${stderr}\nRecord a deliberate rise with: node dist/test/sim/cost/main.js --update`)
})

it('an idle node reads and writes no more at ten times the stored data', () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [fileURLToPath(new URL('idle.js', import.meta.url))], { encoding: 'utf8' })
  assert.equal(status, 0, stdout + stderr)
})
