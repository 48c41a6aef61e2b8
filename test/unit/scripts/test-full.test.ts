// SPDX-License-Identifier: Apache-2.0
// The full tier's record, on a fixture tree whose one area prints the results that a test asks for.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'

const SCRIPTS = fileURLToPath(new URL('../../../../scripts', import.meta.url))
const FILES = {
  '.gitignore': 'test-results/',
  'scripts/test-full/areas.mjs': `
    export const FULL_AREAS = {
      files: { steps: [{ command: ['step.cjs'], list: () => ['a', 'b', 'c'] }] },
      seeds: { steps: [{ command: ['step.cjs'], list: (seed) => [String(seed)], runsOneItem: true }] },
    }
    export const CORE_AREA = { step: { command: ['step.cjs', 'a'] } }`,
  'step.cjs': `
    for (const item of process.argv.slice(2)) {
      if (item === process.env.DIES) process.exit(1)
      if (item === process.env.EDITS) require('node:fs').writeFileSync('source', item)
      if (item === process.env.FAILS) process.exitCode = 1
      console.log(item === process.env.FAILS ? 'FAIL' : 'ok  ', item, '(1 tests, 30.0 s)')
    }`,
}

function createTree(context: TestContext) {
  const root = mkdtempSync(path.join(tmpdir(), 'robustmq-full-'))
  context.after(() => rmSync(root, { recursive: true }))
  for (const name of ['test-full.mjs', 'test-full', 'set-up/command.mjs'])
    cpSync(path.join(SCRIPTS, name), path.join(root, 'scripts', name), { recursive: true })
  for (const [name, text] of Object.entries(FILES)) writeFileSync(path.join(root, name), text)
  const env = { PATH: process.env['PATH'] }
  execFileSync('git', ['init', '-q'], { cwd: root, env })
  const run = (words: string, added: Readonly<Record<string, string>> = {}) => {
    const argv = ['scripts/test-full.mjs', ...words.split(' ')]
    const { status, stdout } = spawnSync(process.execPath, argv, { cwd: root, encoding: 'utf8', env: { ...env, ...added } })
    return { code: status, stdout, ran: stdout.match(/(?<=^(ok {2}|FAIL) )\S+/gm) ?? [] }
  }
  return { root, run }
}

const NEEDS_GIT = { skip: spawnSync('git', ['--version']).status !== 0 && 'git is not installed' }

test('a resumed run does what is left, and a changed tree starts over', NEEDS_GIT, (context) => {
  const { root, run } = createTree(context)
  assert.match(run('files', { DIES: 'b' }).stdout, /1 of 3 passed, 0 failed, 2 not run, 0.5 min/)
  const resumed = run('files --resume')
  assert.deepEqual([resumed.code, resumed.ran], [0, ['b', 'c']])
  assert.deepEqual(run('core').ran, ['a'])
  writeFileSync(path.join(root, 'source'), '')
  assert.deepEqual(run('files --resume').ran, ['a', 'b', 'c'])
})

test('neither a retry nor another seed erases a failure', NEEDS_GIT, (context) => {
  const { run } = createTree(context)
  run('files seeds', { FAILS: 'b', TEST_SEED: '7', DIES: '7' })
  const retried = run('files seeds')
  assert.deepEqual([retried.code, retried.ran.length], [1, 4])
  assert.match(retried.stdout, /failed at \S+ files b .*failed at \S+ seeds 7 .*\n3 passed, 2 failed\n$/s)
})

test('the records of shards from two checkouts merge into a complete one', NEEDS_GIT, (context) => {
  const [first, second] = [createTree(context), createTree(context)]
  assert.deepEqual(first.run('--shard 1/2').ran, ['a', 'c'])
  assert.equal(second.run('--shard 2/2').code, 0)
  assert.equal(first.run('--status').code, 1)
  cpSync(path.join(second.root, 'test-results'), path.join(first.root, 'test-results'), { recursive: true })
  const status = first.run('--status')
  assert.deepEqual([status.code, status.ran], [0, []])
})

test('an edit during a run stops it, and wrong arguments are refused', NEEDS_GIT, (context) => {
  const { run } = createTree(context)
  assert.match(run('files', { EDITS: 'a' }).stdout, /changed during the run/)
  for (const words of ['--shard 0/2', '--shard 3/2', 'core --resume', '--unknown', 'nothing']) assert.equal(run(words).code, 2, words)
})
