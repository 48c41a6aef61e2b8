// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of the metadata simulation. FOUND lists regression seeds with their bugs.
import { it } from 'node:test'
import { FreshSeeds } from '../../fresh-seeds.ts'
import { MetaSimulation } from './meta-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const FOUND: readonly (readonly [seed: number, what: string])[] = [
  [63, 'a node that loses a leadership during startup still finishes starting'],
  [1046, 'a write that lacks its last sector is truncated, even if that sector held only one bit of the record table'],
  [50_245, 'the operator does not mistake a cluster for empty when only a starting node answers'],
  [70_357, 'a node whose registration always times out discovers that it was applied'],
  [93_064, "a follower that already has a snapshot's contents reports that, and gets the following entries"],
]

const run = async (seed: number): Promise<void> => {
  await new MetaSimulation({ seed }).run()
}

it('T13: watches of the metadata agree on one history, each write is in it once, sessions have one owner, and replicas are equal', () =>
  seeds.each(run, 3))
for (const [seed, what] of FOUND) it(`metadata cluster ${seed}: ${what}`, () => run(seed))

it('T5: a metadata cluster gives the same hash when it is run again', () => seeds.repeat((seed) => new MetaSimulation({ seed })))
