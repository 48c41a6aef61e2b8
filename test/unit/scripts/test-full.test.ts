// SPDX-License-Identifier: Apache-2.0
// The full tier's record, on a fixture tree with three test files and a command.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { RunnerTree } from './runner-tree.ts'

const failsOn = (name: string) => `test('${name}', () => { if (process.env.FAILS === '${name}') throw new Error() })`
const TESTS = { 'unit/a': `'./helper.ts'\n${failsOn('a')}`, 'unit/b': `'../../../docs/b.md'\n${failsOn('b')}`, 'unit/c': failsOn('c') }
const FILES = {
  '.gitignore': 'test-results/\ndist/',
  'docs/b.md': '',
  'test/unit/helper.ts': "'test/unit/fixtures/'",
  'test/seeds/main.cjs': 'process.exitCode = Number(process.argv[2] === process.env.FAILS)',
  'scripts/test-full/areas.mjs': `
    import { fileUnit, SOURCES } from '../run-tests/tiers.mjs'
    export const FULL_AREAS = {
      files: { units: () => SOURCES.map((source) => fileUnit(source)) },
      seeds: { units: (seed) => [{ id: 'seeds', directory: 'test/seeds', argv: ['test/seeds/main.cjs', String(seed)] }] },
    }`,
}

function createTree(context: TestContext, tests: Readonly<Record<string, string>> = TESTS) {
  const tree = new RunnerTree(tests)
  context.after(() => tree.remove())
  for (const [name, text] of Object.entries(FILES)) tree.put(name, text)
  execFileSync('git', ['init', '-q'], { cwd: tree.root, env: { PATH: process.env['PATH'] } })
  return { tree, run: (words: string, added = {}) => tree.run('test-full', words.split(' '), added) }
}

const NEEDS_GIT = { skip: spawnSync('git', ['--version']).status !== 0 && 'git is not installed' }

test('a resumed run repeats only the units whose inputs have changed', NEEDS_GIT, (context) => {
  const { tree, run } = createTree(context)
  run('seeds')
  assert.deepEqual(run('--resume').ran.sort(), ['a', 'b', 'c'])
  const dependents = {
    'docs/b.md': ['b'],
    'docs/other.md': [],
    'test/unit/fixtures/new.py': ['a'],
    'src/main.ts': ['a', 'b', 'c', 'seeds'],
  }
  for (const [file, expected] of Object.entries(dependents)) {
    tree.put(file, 'changed')
    const { code, ran } = run('--resume')
    assert.deepEqual([code, ran.sort()], [0, expected], file)
  }
})

test('a failure outlasts a retry and another seed, but not a fix', NEEDS_GIT, (context) => {
  const { tree, run } = createTree(context)
  run('files', { FAILS: 'b' })
  run('seeds', { FAILS: '7', TEST_SEED: '7' })
  const retried = run('files seeds')
  assert.deepEqual([retried.code, retried.ran.length, retried.failed], [1, 4, []])
  assert.match(retried.stdout, /failed at \S+ test\/unit\/b.*failed at \S+ seeds \(node \S+ 7\)\n2 passed, 2 failed\n$/s)
  tree.putTest('unit/b', failsOn('fixed'))
  assert.equal(run('files --resume').lastLine, '3 passed, 0 failed')
})

test('a failure that another file caused ends with a fix of that file', NEEDS_GIT, (context) => {
  const pollutes = "test('pollutes', () => { if (Math.polluted) throw new Error(); Math.polluted = true })"
  const { tree, run } = createTree(context, { 'unit/a': pollutes, 'unit/b': pollutes })
  const { ran, failed } = run('files')
  assert.deepEqual(failed, ran.slice(1))
  tree.putTest(`unit/${ran[0]}`, failsOn('fixed'))
  assert.equal(run('files --resume').lastLine, '2 passed, 0 failed')
})

test('the records of shards from two checkouts merge into a complete one, which gives the costs', NEEDS_GIT, (context) => {
  const [first, second] = [createTree(context), createTree(context)]
  assert.deepEqual(first.run('--shard 1/2').ran.sort(), ['b', 'seeds'])
  assert.equal(second.run('--shard 2/2').code, 0)
  assert.match(first.run('--status').stdout, /files: 1 of 3 passed, 0 failed, 2 not run.*2 passed, 2 failed/s)
  cpSync(path.join(second.tree.root, 'test-results'), path.join(first.tree.root, 'test-results'), { recursive: true })
  const status = first.run('--status --update-costs')
  assert.deepEqual([status.code, status.ran], [0, []])
  assert.match(readFileSync(path.join(first.tree.root, 'test/costs.json'), 'utf8'), /"seeds": \[[1-9]\d*, [1-9]\d*\]/)
})

test('an edit of an input during a run stops it, and wrong arguments are refused', NEEDS_GIT, (context) => {
  const { run } = createTree(context, { 'unit/a': "test('edits', () => require('node:fs').writeFileSync('docs/b.md', 'edited'))" })
  assert.match(run('files').stdout, /docs\/b.md changed during the run/)
  for (const words of ['--shard 0/2', '--shard 3/2', '--unknown', 'nothing']) assert.equal(run(words).code, 2, words)
})
