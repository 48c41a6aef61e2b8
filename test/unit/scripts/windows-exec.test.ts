// SPDX-License-Identifier: Apache-2.0
// The stand-in for `exec` in npm scripts on Windows.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

const ROOT = new URL('../../../../', import.meta.url)

test('the arguments and the exit code pass through, and variables are skipped', () => {
  const program = ['node', '-p', 'process.exitCode = 3, process.argv.slice(1).join()', 'a=b c', 'node']
  const words = ['scripts/set-up/windows-exec.mjs', 'env', 'NAME=value', ...program]
  const { status, stdout } = spawnSync(process.execPath, words, { cwd: ROOT, encoding: 'utf8' })
  assert.deepEqual([status, stdout], [3, 'a=b c,node\n'])
})

test('npm scripts use exec only after set-up, and in the form that the stand-in understands', () => {
  const { scripts } = JSON.parse(readFileSync(new URL('package.json', ROOT), 'utf8')) as { readonly scripts: Record<string, string> }
  for (const script of Object.values(scripts).filter((text) => text.includes('exec ')))
    assert.match(script, /^node scripts\/set-up\.mjs .*&& exec (env( MALLOC_\S+)+ )?node [\w ./-]+$/)
})
