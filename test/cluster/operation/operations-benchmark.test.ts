// SPDX-License-Identifier: Apache-2.0
// Keeps `npm run bench -- operations` working. Each row checks its own effect, and fails the command otherwise.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { SUITES } from '../../bench/operations/rows/suites.ts'
import { ServerProcess } from '../server-process.ts'

test('every row of the operations benchmark performs its operation once', async (context) => {
  const bench = await ServerProcess.run(
    ['operations', '--smoke', '--no-peers'],
    fileURLToPath(new URL('../../bench/main.js', import.meta.url)),
  )
  context.after(async () => void (await bench.stop()))
  assert.equal(await bench.exited, 0, bench.stderr)
  const reported = [...bench.stdout.matchAll(/^\| (\S+) \| \d/gm)].map(([, name]) => name)
  assert.deepEqual(
    reported,
    SUITES.flatMap(({ rows }) => rows.map(({ name }) => name)),
  )
})
