// SPDX-License-Identifier: Apache-2.0
// The test runner on fixture trees: its counts, and that no failure is counted as a pass.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

const SCRIPTS = fileURLToPath(new URL('../../../../scripts', import.meta.url))

interface Outcome {
  readonly code: number | null
  readonly lines: readonly string[]
  readonly lastLine: string | undefined
}

/** Runs the runner on compiled tests given as path to text; each gets a source, but for those named in `withoutSource`. */
function runOn(files: Readonly<Record<string, string>>, argv: readonly string[] = [], withoutSource: readonly string[] = []): Outcome {
  const root = mkdtempSync(path.join(tmpdir(), 'robustmq-runner-'))
  const put = (file: string, text: string) => {
    mkdirSync(path.join(root, path.dirname(file)), { recursive: true })
    writeFileSync(path.join(root, file), text)
  }
  try {
    for (const name of ['run-tests.mjs', 'run-tests'])
      cpSync(path.join(SCRIPTS, name), path.join(root, 'scripts', name), { recursive: true })
    for (const [name, text] of Object.entries(files)) {
      put(`dist/test/${name}.test.js`, `const { test, describe, it } = require('node:test')\n${text}`)
      if (!withoutSource.includes(name)) put(`test/${name}.test.ts`, '')
    }
    const result = spawnSync(process.execPath, ['scripts/run-tests.mjs', ...argv], { cwd: root, encoding: 'utf8' })
    const lines = result.stdout.trimEnd().split('\n')
    return { code: result.status, lines, lastLine: lines.at(-1) }
  } finally {
    rmSync(root, { recursive: true, force: true })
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
  for (const argv of [['gamma'], ['--only', 'nothing'], ['--unknown'], ['--concurrency', 'many']]) {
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
    'unit/base/a': "test('pollutes', () => { globalThis.polluted = true })",
    'unit/base/b': "test('needs a fresh process', () => { if (globalThis.polluted) throw new Error('polluted') })",
    'unit/base/c': "describe('group', () => { it('fails', () => { throw new Error('the reason') }); it('holds', () => {}) })",
    'unit/base/d': '',
  }
  const shared = runOn(files)
  assert.equal(shared.lastLine, '3 passed, 3 failed')
  assert.deepEqual(
    shared.lines.filter((line) => /^FAIL/.test(line)).map((line) => line.replace(/ \(.*/, '')),
    ['FAIL test/unit/base/b.test.ts', 'FAIL test/unit/base/c.test.ts', 'FAIL test/unit/base/d.test.ts'],
  )
  const late = runOn({
    'unit/base/a': "test('forgets', () => { setImmediate(() => { throw new Error('late') }) })",
    'unit/base/b': PASSING,
  })
  assert.ok(late.lines.some((line) => line.startsWith('FAIL test/unit/base/a')))
})

test('the quick tier names what it left out, and a new folder of process tests belongs to an area', () => {
  const files = { 'unit/a': PASSING, 'smoke/b': PASSING, 'cluster/disk/c': PASSING, 'cluster/new/d': PASSING }
  const quick = runOn(files)
  assert.equal(quick.lastLine, '2 passed, 0 failed')
  assert.ok(quick.lines.includes('Left out: 2 files (disk 1, operation 1),'))
  assert.equal(runOn(files, ['--area', 'operation']).lastLine, '1 passed, 0 failed')
})

test('the tiers name only files that exist, and the full tier runs every area', async () => {
  const { AREAS, CORE, EXCLUSIVE, LONGEST_FIRST } = await import(path.join(SCRIPTS, 'run-tests/tiers.mjs'))
  const { FULL_AREAS } = await import(path.join(SCRIPTS, 'test-full/areas.mjs'))
  const files = readdirSync(path.join(SCRIPTS, '../test'), { recursive: true, encoding: 'utf8' })
  for (const prefix of [...CORE, ...EXCLUSIVE, ...LONGEST_FIRST, ...AREAS.extended])
    assert.ok(
      files.some((file) => file.startsWith(prefix)),
      prefix,
    )
  for (const area of Object.keys(AREAS)) assert.deepEqual(FULL_AREAS[area].steps[0].command.slice(-2), ['--area', area])
})
