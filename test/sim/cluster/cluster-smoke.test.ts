// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of a cluster under random faults, permanent partial failures and disk scenarios.
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { ClusterSimulation } from './cluster-simulation.ts'
import { SCENARIOS } from './scenarios.ts'
import { TOPOLOGIES } from './topologies.ts'

const seeds = new FreshSeeds(import.meta.url)

const run = async (seed: number): Promise<void> => {
  await new ClusterSimulation({ seed }).run()
}

it('every invariant holds, and a quorum serves', () => seeds.each(run, 8))

for (const topology of TOPOLOGIES) it(`T11: ${topology.name}`, () => seeds.pass((seed) => new ClusterSimulation({ seed, topology })))

for (const scenario of SCENARIOS)
  it(`R46: ${scenario.name}: nothing that was acknowledged is lost`, () => seeds.pass((seed) => new ClusterSimulation({ seed, scenario })))

it('T5: a cluster gives the same hash when it is run again', () => seeds.repeat((seed) => new ClusterSimulation({ seed }), { count: 2 }))
