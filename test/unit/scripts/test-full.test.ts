// SPDX-License-Identifier: Apache-2.0
// The full tier's runner, on a fixture tree with three test files and a command.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { RunnerTree } from './runner-tree.ts'

const failsOn = (name: string) => `test('${name}', () => { if (process.env.FAILS) throw new Error('with ' + process.env.TEST_SEED) })`
const PASSING = "test('passes', () => {})"
const TESTS = { 'unit/a': PASSING, 'unit/b': failsOn('b'), 'unit/c': PASSING }
const FILES = {
  'test/seeds/main.cjs': "console.log('from ' + process.argv[2]); process.exitCode = process.env.FAILS",
  'scripts/test-full/areas.mjs': `
    import { fileUnit, SOURCES } from '../run-tests/tiers.mjs'
    export const FULL_AREAS = {
      files: { units: () => SOURCES.map((source) => fileUnit(source)) },
      seeds: { units: (seed) => [{ id: 'seeds/all', argv: ['test/seeds/main.cjs', String(seed)] }] },
    }`,
}

function createTree(context: TestContext, tests: Readonly<Record<string, string>> = TESTS) {
  const tree = new RunnerTree(tests)
  context.after(() => tree.remove())
  for (const [name, text] of Object.entries(FILES)) tree.put(name, text)
  const run = (words: string, added = {}) => tree.run('test-full', words.split(' '), added)
  /** Runs each repeat command of an output. */
  const repeat = (stdout: string, added = {}) =>
    [...stdout.matchAll(/^repeat: TEST_SEED=(\d+) npm run test:full -- (.+)$/gm)].map(([, seed, words = '']) =>
      run(words, { ...added, TEST_SEED: seed }),
    )
  return { tree, run, repeat }
}

const seedIn = (stdout: string) => /^== first seed (\d+):/.exec(stdout)?.[1]

test('every run prints another first seed, unless TEST_SEED gives one', (context) => {
  const { run } = createTree(context)
  const outputs = [run('seeds'), run('seeds'), run('seeds', { TEST_SEED: '7' })].map(({ stdout }) => stdout)
  const [first, second, given] = outputs.map(seedIn)
  assert.notEqual(first, second)
  assert.equal(given, '7')
  for (const stdout of outputs) assert.match(stdout, new RegExp(`from ${seedIn(stdout)}\\b`))
})

test('a run ends with a command for each failure, which repeats only that unit with the same seed', (context) => {
  const { run, repeat } = createTree(context)
  const { code, stdout } = run('files seeds', { FAILS: '1' })
  assert.equal(code, 1)
  assert.match(stdout, /(\nfailed: .+\nrepeat: .+){2}\n2 passed, 2 failed\n$/)
  const repeated = repeat(stdout, { FAILS: '1' })
  assert.deepEqual(repeated.flatMap(({ ran }) => ran).sort(), ['all', 'b'])
  for (const again of repeated) assert.match(again.stdout, new RegExp(`(from|with) ${seedIn(stdout)}\\b.*0 passed, 1 failed`, 's'))
})

test('a failure that another file caused is repeated together with that file', (context) => {
  const pollutes = "test('pollutes', () => { if (Math.polluted) throw new Error(); Math.polluted = true })"
  const { run, repeat } = createTree(context, { 'unit/a': pollutes, 'unit/b': pollutes })
  const { ran, stdout } = run('files')
  assert.deepEqual(
    repeat(stdout).map((again) => [again.ran, again.failed]),
    [[ran, ran.slice(1)]],
  )
})

test('an area whose programs cannot be installed fails with all its units, and the others run', (context) => {
  const { tree, run } = createTree(context)
  tree.put(
    'scripts/test-full/programs.mjs',
    `export const onNode = (_, env) => ({ env })
     export function install({ units }) { if (units().length > 1) throw new Error('no mirror') }`,
  )
  const { code, stdout } = run('files seeds')
  assert.equal(code, 1)
  assert.match(stdout, /files could not run: no mirror.*test:full -- files\n1 passed, 3 failed\n$/s)
})

test('shards run every unit once', (context) => {
  const { run } = createTree(context)
  assert.deepEqual(
    [run('--shard 1/2').ran.sort(), run('--shard 2/2').ran.sort()],
    [
      ['all', 'b'],
      ['a', 'c'],
    ],
  )
})

test('--update-costs takes the units that have passed, keeps the others, and drops those that are gone', (context) => {
  const { tree, run } = createTree(context)
  tree.put('test/costs.json', JSON.stringify({ 'seeds/all': [999, 999], 'test/unit/a.test.ts': [5, 6], gone: [1, 1] }))
  const costsAfter = (added: object) => {
    run('seeds --update-costs', added)
    return JSON.parse(readFileSync(path.join(tree.root, 'test/costs.json'), 'utf8'))
  }
  assert.deepEqual(costsAfter({ FAILS: '1' }), { 'seeds/all': [999, 999], 'test/unit/a.test.ts': [5, 6] })
  assert.ok(costsAfter({})['seeds/all'][0] < 999)
})

test('wrong arguments are refused', (context) => {
  const { run } = createTree(context)
  for (const words of ['--shard 0/2', '--shard 3/2', '--unknown', 'nothing']) assert.equal(run(words).code, 2, words)
})
