// SPDX-License-Identifier: Apache-2.0
// Every mutant still applies to the source, so that a change is noticed now and not at the next mutation run. Only real detections count.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Script } from 'node:vm'
import { transform } from 'esbuild'
import { AssertionError } from '#base/assert'
import { kindOf, messageOf } from '../../sim/failure.ts'
import { MUTANTS } from '../../sim/mutants/catalog.ts'
import { Detector, type Simulate } from '../../sim/mutants/detector.ts'
import { mutate, replacementsOf } from '../../sim/mutants/mutated-program.ts'

function isKeyword(word: string): boolean {
  try {
    new Script(`'use strict'; async (${word}) => {}`)
    return false
  } catch {
    return true
  }
}

/** Rejects if `code` does not parse, or uses a word of `edited` as an undeclared variable. `define` replaces exactly those uses. */
async function requireValid(code: string, edited: string): Promise<void> {
  const names = (edited.match(/\b[A-Za-z_]\w*/g) ?? []).filter((name) => !(name in globalThis) && !isKeyword(name))
  const define = Object.fromEntries(names.map((name) => [name, `UNDECLARED_${name}`]))
  const result = await transform(code, { define, logOverride: { 'assign-to-constant': 'error', 'assign-to-define': 'error' } })
  const undeclared = /UNDECLARED_(\w+)/.exec(result.code)
  if (undeclared !== null) throw new Error(`${undeclared[1]} is not defined`)
}

it('each mutant matches the compiled program exactly once, parses, and uses only names in scope', async () => {
  const problems: string[] = []
  for (const mutant of MUTANTS) {
    const edited = replacementsOf(mutant).flatMap(({ from, to }) => [from, to])
    try {
      for (const code of mutate(mutant).values()) await requireValid(code, edited.join(' '))
    } catch (error) {
      problems.push(`${mutant.name}: ${messageOf(error)}`)
    }
  }
  assert.deepEqual(problems, [])
})

it('the static check rejects replacements that can only crash', async () => {
  const check = (body: string) => requireValid(`export class A { #a; f(x) { const y = 1; ${body} } g(z) {} }`, body)
  await check('if (x.z) return Math.min(y, this.#a)')
  for (const body of ['return z', 'z = 1', 'y = 2', 'return this.#b', 'if (']) await assert.rejects(check(body), Error, body)
})

it('no two mutants have one name', () => {
  assert.equal(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length)
})

const MUTANT = { expected: ['lost', 'node'], seedFirst: 1, seedsMax: 30 }
const violation = (checker: string, message = '') => Object.assign(new Error(message), { checker })

/** A simulation in which the given seeds fail. */
function failing(errors: Readonly<Record<number, Error>>): Simulate {
  return async ({ from, count }) => {
    for (let seed = from; seed < from + count; seed++) {
      const reason = kindOf(errors[seed])
      if (reason !== undefined) return { kind: 'failed', seed, reason }
    }
    return { kind: 'passed' }
  }
}

it('an unexpected checker, a JavaScript error and a dead process are no detections', async () => {
  const runs: readonly Simulate[] = [
    failing({ 1: violation('order') }),
    failing({ 1: new ReferenceError('node is not defined') }),
    failing({ 1: new Error('node 1 ended itself', { cause: new TypeError('invalid node') }) }),
    failing({ 1: violation('lost', 'a read was rejected: log.read is not a function') }),
    failing({ 31: violation('lost') }),
    async () => ({ kind: 'aborted', reason: 'node died' }),
  ]
  for (const run of runs) {
    const { seed, detail } = await new Detector(failing({})).search(MUTANT, [], run)
    assert.equal(seed, undefined, detail)
  }
})

it('the search continues past an unexpected failure, and runs each seed unmutated once per simulation', async (t) => {
  const unmutated = t.mock.fn(failing({}))
  const detector = new Detector(unmutated)
  const mutated = failing({ 2: violation('order'), 30: violation('lost') })
  for (const flag of ['--a', '--a', '--b'])
    assert.deepEqual(await detector.search(MUTANT, [flag], mutated), { seed: 30, detail: 'seed 30: lost' })
  assert.equal(unmutated.mock.callCount(), 2)
})

it('a seed that also fails without the mutant is no detection', async () => {
  const run = failing({ 3: violation('lost') })
  const verdict = await new Detector(run).search(MUTANT, ['--a'], run)
  assert.deepEqual(verdict, { detail: '--a --seed 3 fails without the mutant: lost' })
})

it('an assertion detects only a mutant that names its sentence', async () => {
  const run = failing({ 1: new AssertionError('no entry is lost') })
  const search = (...expected: string[]) => new Detector(failing({})).search({ ...MUTANT, expected }, [], run)
  assert.equal((await search('assertion', 'assertion: ', 'lost')).seed, undefined)
  assert.equal((await search('assertion: no entry is lost')).seed, 1)
})

it('only the pinned seed is trusted to pass without the mutant', async () => {
  const search = (run: Simulate) => new Detector(run, { trustsPinnedSeed: true }).search(MUTANT, [], run)
  assert.equal((await search(failing({ 1: violation('lost') }))).seed, 1)
  assert.equal((await search(failing({ 2: violation('lost') }))).seed, undefined)
})

it('only an update searches past many failures of other checkers', async () => {
  const run: Simulate = async ({ from }) => ({ kind: 'failed', seed: from, reason: from < 20 ? 'order' : 'lost' })
  assert.equal((await new Detector(failing({})).search(MUTANT, [], run)).seed, undefined)
  assert.equal((await new Detector(failing({}), { updates: true }).search(MUTANT, [], run)).seed, 20)
})
