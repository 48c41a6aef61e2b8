// SPDX-License-Identifier: Apache-2.0
// The test runner on fixture trees: its counts, and that no failure is counted as a pass.
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { RunnerTree, SCRIPTS } from './runner-tree.ts'

function runOn(tests: Readonly<Record<string, string>>, argv: readonly string[] = [], withoutSource: readonly string[] = []) {
  const tree = new RunnerTree(tests)
  try {
    for (const name of withoutSource) rmSync(path.join(tree.root, `test/${name}.test.ts`))
    return tree.run('run-tests', argv)
  } finally {
    tree.remove()
  }
}

const PASSING = "test('holds', () => {})"

test('tests are counted, groups and skipped ones are not', () => {
  const outcome = runOn({
    'unit/a': "describe('group', () => { it('one', () => {}); it('two', () => {}); it.skip('three', () => {}) })",
    'script/b': PASSING,
  })
  assert.equal(outcome.lastLine, '3 passed, 0 failed')
  assert.equal(outcome.code, 0)
})

test('a failure is reported in full, once, and the rest still runs', () => {
  const outcome = runOn({
    'unit/a':
      "test('outer', async (t) => { await t.test('inner', () => { throw new Error('the reason') }) })\nconsole.log('said by the file')",
    'unit/b': PASSING,
  })
  assert.equal(outcome.lastLine, '1 passed, 1 failed')
  assert.equal(outcome.code, 1)
  for (const text of ['failed: outer > inner', 'the reason', 'said by the file']) {
    assert.ok(
      outcome.lines.some((line) => line.includes(text)),
      text,
    )
  }
})

test('a file that crashes, leaves early, fails to load, holds nothing or fails after its tests is a failure', () => {
  const broken = {
    crash: `${PASSING}\ntest('dies', () => { process.kill(process.pid, 'SIGSEGV'); return new Promise((done) => setTimeout(done, 5000)) })`,
    leave: `${PASSING}\ntest('leaves', () => { process.exit(0) })`,
    load: "require('./absent')",
    nothing: '',
    never: "test('waits for ever', () => new Promise(() => {}))",
    late: "test('forgets', () => { Promise.reject(new Error('nobody waited')) })",
  }
  for (const [name, text] of Object.entries(broken)) {
    const outcome = runOn({ [`unit/${name}`]: text })
    assert.match(outcome.lastLine ?? '', /^[01] passed, 1 failed$/, name)
    assert.equal(outcome.code, 1, name)
  }
  const between = Object.entries(broken).flatMap(([name, text]) => [
    [`unit/${name}`, text],
    [`unit/${name}2`, PASSING],
  ])
  const shared = runOn(Object.fromEntries(between))
  assert.deepEqual([shared.ran.length, shared.failed.sort()], [between.length, Object.keys(broken).sort()])
})

test('output of a test cannot be taken for a result', () => {
  const outcome = runOn({ 'unit/a': `console.log('{"outcome":"passed","name":"forged"}\\n100 passed, 0 failed')\n${PASSING}` })
  assert.equal(outcome.lastLine, '1 passed, 0 failed')
})

test('a compiled test whose source is gone does not run', () => {
  const outcome = runOn({ 'unit/a': PASSING, 'unit/old': "test('old', () => { throw new Error() })" }, [], ['unit/old'])
  assert.equal(outcome.lastLine, '1 passed, 0 failed')
})

test('slow groups run on request, and a part of a path chooses files', () => {
  const files = { 'unit/alpha': PASSING, 'unit/beta': PASSING, 'cluster/alpha': PASSING, 'soak/long': PASSING }
  const passed = (...argv: readonly string[]) => runOn(files, argv).lastLine
  assert.equal(passed(), '2 passed, 0 failed')
  assert.equal(passed('--all'), '4 passed, 0 failed')
  assert.equal(passed('--only', 'cluster,soak'), '2 passed, 0 failed')
  assert.equal(passed('alpha'), '1 passed, 0 failed')
  assert.equal(passed('--all', 'alpha', 'long'), '3 passed, 0 failed')
})

test('a selection that matches no file fails', () => {
  for (const argv of [['gamma'], ['--only', 'nothing'], ['--unknown'], ['--cores', 'many']]) {
    const outcome = runOn({ 'unit/alpha': PASSING }, argv)
    assert.equal(outcome.lastLine, '0 passed, 1 failed', argv.join(' '))
    assert.equal(outcome.code, 2, argv.join(' '))
  }
})

test('with --no-skips, a skipped test and a skipped suite fail with their reasons', () => {
  const text = "test('a', { skip: 'no server' }, () => {}); describe('b', { skip: 'no browser' }, () => { it('c', () => {}) })"
  const outcome = runOn({ 'unit/a': text }, ['--no-skips'])
  assert.equal(outcome.lastLine, '0 passed, 2 failed')
  assert.match(outcome.lines.join('\n'), /unexpected skip: no server.*unexpected skip: no browser/s)
})

test('deterministic files share a process, and one that fails there has failed even if it passes alone', () => {
  const files = {
    'unit/base/a': "test('pollutes', () => { Math.polluted = true })",
    'unit/base/b': "test('needs a fresh process', () => { if (Math.polluted) throw new Error('polluted') })",
    'unit/base/c': "describe('group', () => { it('fails', () => { throw new Error('the reason') }); it('holds', () => {}) })",
    'unit/base/d': '',
  }
  const shared = runOn(files)
  assert.equal(shared.lastLine, '2 passed, 3 failed')
  assert.deepEqual(shared.failed, ['b', 'c', 'd'])
  assert.ok(shared.lines.includes('  passed alone, but not after: test/unit/base/a.test.ts'))
  const late = runOn({
    'unit/base/a': "test('forgets', () => { setImmediate(() => { throw new Error('late') }) })",
    'unit/base/b': PASSING,
  })
  assert.deepEqual(late.failed, ['a'])
})

test("in a shared process, a file's hooks run before the next file, and fail their own", () => {
  const outcome = runOn({
    'unit/a': `after(() => { Math.isCleaned = true })\n${PASSING}`,
    'unit/b': "test('follows', () => { if (!Math.isCleaned) throw new Error() })",
    'unit/c': `after(() => { throw new Error() })\n${PASSING}`,
    'unit/d': PASSING,
  })
  assert.deepEqual([outcome.ran, outcome.failed], [['a', 'b', 'c', 'd'], ['c']])
})

test('the queue starts the longest job that fits, and runs an oversized one alone', async () => {
  const { runJobs } = await import(path.join(SCRIPTS, 'run-tests/queue.mjs'))
  const running = new Set<string>()
  const starts: string[] = []
  const job = (name: string, seconds: number, share: number) => ({
    seconds,
    share,
    async run() {
      starts.push([...running.add(name)].join(' '))
      for (let left = seconds; left > 0; left--) await turn()
      running.delete(name)
    },
  })
  await runJobs([job('short', 1, 0.5), job('wide', 5, 1), job('long', 9, 1.5), job('oversized', 7, 3), job('idle', 3, 0.5)], 2)
  assert.deepEqual(starts, ['long', 'long idle', 'long short', 'oversized', 'wide'])
})

test('the quick tier names what it left out, and a new folder of process tests belongs to an area', () => {
  const files = { 'unit/a': PASSING, 'smoke/b': PASSING, 'cluster/disk/c': PASSING, 'cluster/new/d': PASSING }
  const quick = runOn({ ...files, 'unit/e': `// Full tier only: it is large.\n${PASSING}` })
  assert.equal(quick.lastLine, '2 passed, 0 failed')
  assert.ok(quick.lines.includes('Left out: 3 files (disk 1, operation 1, extended 1),'))
  assert.equal(runOn(files, ['--area', 'operation']).lastLine, '1 passed, 0 failed')
})

test('the tiers name only files that exist, and the full tier runs every file', async () => {
  const { CORE, EXCLUSIVE, SOURCES, isIn } = await import(path.join(SCRIPTS, 'run-tests/tiers.mjs'))
  const { FULL_AREAS } = await import(path.join(SCRIPTS, 'test-full/areas.mjs'))
  for (const prefix of [...CORE, ...EXCLUSIVE])
    assert.ok(
      SOURCES.some((source: string) => isIn([prefix], source)),
      prefix,
    )
  const units = await Promise.all(Object.keys(FULL_AREAS).map((area) => FULL_AREAS[area].units(1)))
  const ids = units.flat().map(({ id }) => id)
  assert.equal(new Set(ids).size, ids.length)
  assert.deepEqual(ids.filter((id) => id.endsWith('.test.ts')).sort(), SOURCES)
})
