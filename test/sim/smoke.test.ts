// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of a single node under faults.
import { it } from 'node:test'
import { composeProduction } from './composition.ts'
import { FreshSeeds } from './fresh-seeds.ts'
import { Simulation } from './simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const run = async (seed: number, shares = false): Promise<void> => {
  await new Simulation({ seed, compose: composeProduction, shares }).run()
}

it('every guarantee holds', () => seeds.each(run, 3))
it('every guarantee holds with a shared subscription', () => seeds.each((seed) => run(seed, true), 3))
