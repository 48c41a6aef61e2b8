// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of the metadata simulation.
import { it } from 'node:test'
import { FreshSeeds } from '../../fresh-seeds.ts'
import { MetaSimulation } from './meta-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const run = async (seed: number): Promise<void> => {
  await new MetaSimulation({ seed }).run()
}

it('T13: watches of the metadata agree on one history, each write is in it once, sessions have one owner, and replicas are equal', () =>
  seeds.each(run, 3))

it('T5: a metadata cluster gives the same hash when it is run again', () => seeds.repeat((seed) => new MetaSimulation({ seed })))
