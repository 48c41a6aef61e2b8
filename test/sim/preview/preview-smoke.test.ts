// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { routeName } from '#contract/http/route'
import { FreshSeeds } from '../fresh-seeds.ts'
import { uncovered } from './preview-run.ts'
import { PreviewSimulation } from './preview-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

/** The kinds of backlog and of access that a run can observe. */
const KINDS = { 'backlog.': 17, 'access.': 7 }

it('no change loses messages or widens access unless its preview says so, and every route and key is drawn or has a reason', () => {
  const reached = new Set<string>()
  const run = async (seed: number) => {
    const simulation = new PreviewSimulation({ seed })
    for (const name of (await simulation.run()).keys()) reached.add(name)
    assert.deepEqual(uncovered(simulation.routes.map(routeName)), [])
    const count = (prefix: string): number => [...reached].filter((name) => name.startsWith(prefix)).length
    return new Map(Object.entries(KINDS).map(([prefix, kinds]) => [prefix, Number(count(prefix) === kinds)]))
  }
  return seeds.reach((seed) => ({ run: () => run(seed) }), Object.keys(KINDS))
})
