// SPDX-License-Identifier: Apache-2.0
// The mutation runner: only real detections count.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AssertionError } from '#base/assert'
import { kindOf } from '../../sim/failure.ts'
import { MUTANTS } from '../../sim/mutants/catalog.ts'
import { Detector, type Simulate } from '../../sim/mutants/detector.ts'
import { requireValid } from '../../sim/mutants/source-check.ts'
import { runsOf, UnknownScenario } from '../../sim/scenario.ts'

it('the static check rejects replacements that can only crash', async () => {
  const check = (body: string) => requireValid(`export class A { #a; f(x) { const y = 1; ${body} } g(z) {} }`, body)
  await check('if (x.z) return Math.min(y, this.#a)')
  for (const body of ['return z', 'z = 1', 'y = 2', 'return this.#b', 'if (']) await assert.rejects(check(body), Error, body)
})

it('no two mutants have one name', () => {
  assert.equal(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length)
})

const MUTANT = { expected: ['lost', 'node'] }
const SEEDS = { flags: ['--a'], from: 1, count: 30 }
const violation = (checker: string, message = '') => Object.assign(new Error(message), { checker })

/** A simulation in which the given seeds fail. */
function failing(errors: Readonly<Record<number, Error>>): Simulate {
  return async function* ({ from, count }) {
    for (let seed = from; seed < from + count; seed++) {
      const reason = kindOf(errors[seed])
      if (reason !== undefined) yield { seed, reason }
    }
  }
}

it('an unexpected checker, a JavaScript error and a seed beyond the limit are no detections', async () => {
  const runs: readonly Simulate[] = [
    failing({ 1: violation('order') }),
    failing({ 1: new ReferenceError('node is not defined') }),
    failing({ 1: new Error('node 1 ended itself', { cause: new TypeError('invalid node') }) }),
    failing({ 1: violation('lost', 'a read was rejected: log.read is not a function') }),
    failing({ 31: violation('lost') }),
  ]
  for (const run of runs) {
    const { isDetected, detail } = await new Detector(failing({})).search(MUTANT, SEEDS, run)
    assert.equal(isDetected, false, detail)
  }
})

it('the search continues past unexpected failures, and runs each seed unmutated once per simulation', async (t) => {
  const unmutated = t.mock.fn(failing({}))
  const detector = new Detector(unmutated)
  const mutated = failing({ 12: violation('order'), 13: violation('order'), 30: violation('lost') })
  for (const flag of ['--a', '--a', '--b'])
    assert.deepEqual(await detector.search(MUTANT, { flags: [flag], from: 11, count: 30 }, mutated), {
      isDetected: true,
      detail: '20 of 30 seeds, seed 30: lost, not counting 2 x order (seed 12)',
    })
  assert.equal(unmutated.mock.callCount(), 2)
})

it('a seed that also fails without the mutant is no detection', async () => {
  const run = failing({ 3: violation('lost') })
  const verdict = await new Detector(run).search(MUTANT, { ...SEEDS, flags: ['--story', 'a will'] }, run)
  assert.deepEqual(verdict, { isDetected: false, detail: 'seed 3 fails without the mutant: lost', bug: "--story 'a will' --seed 3" })
})

it('an assertion detects only a mutant that names its sentence', async () => {
  const run = failing({ 1: new AssertionError('no entry is lost') })
  const search = (...expected: string[]) => new Detector(failing({})).search({ expected }, SEEDS, run)
  assert.equal((await search('assertion', 'assertion: ', 'lost')).isDetected, false)
  assert.equal((await search('assertion: no entry is lost')).isDetected, true)
})

it('a command runs the scenarios that it names, or else one with every third seed', () => {
  const runs = (count: number, scenario?: string) =>
    [...runsOf({ from: 3, count, scenario }, ['will', 'late will'])].map((run) => Object.values(run).join(' '))
  assert.deepEqual(runs(4), ['3', '3 late will', '4', '5', '6', '6 will'])
  assert.deepEqual(runs(2, 'will'), ['3 will', '4 will'])
  assert.deepEqual(runs(1, 'wil'), ['3 will', '3 late will'])
  assert.throws(() => runs(1, 'vote'), UnknownScenario)
})
