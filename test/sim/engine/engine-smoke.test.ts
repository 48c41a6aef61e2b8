// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of the engine simulation.
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { EngineSimulation } from './engine-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const run = async (seed: number): Promise<void> => {
  await new EngineSimulation({ seed }).run()
}

// Every seventh seed has producers of packed records.
it('T14: acknowledged records, packed or not, are stored once and in order, and all readers agree', () => seeds.each(run, 14))

it('T5: an engine gives the same hash when it is run again', () => seeds.repeat((seed) => new EngineSimulation({ seed })))
