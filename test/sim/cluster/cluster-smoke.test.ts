// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of a cluster under random faults, permanent partial failures and disk scenarios. FOUND lists regression seeds with their
// bugs.
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { ClusterSimulation } from './cluster-simulation.ts'
import { SCENARIOS } from './scenarios.ts'
import { TOPOLOGIES } from './topologies.ts'

const seeds = new FreshSeeds(import.meta.url)

const FOUND: readonly (readonly [seed: number, what: string])[] = [
  [1, 'a snapshot is not offered while another one is being installed (R41)'],
  [34, 'a command that the transport duplicates is applied once, and returns the first result'],
  [86, 'a lost voter is replaced after the faults end, whatever the operator had planned'],
  [198, 'a sole voter resumes ticking when a member is added'],
  [90_029, 'a membership change completes under client load on disks that sync each entry'],
  [81_370_043, 'a membership change completes under client load when followers receive one entry per round trip'],
]

const run = async (seed: number): Promise<void> => {
  await new ClusterSimulation({ seed }).run()
}

it('every invariant holds, and a quorum serves', () => seeds.each(run, 8))
for (const [seed, what] of FOUND) it(`cluster ${seed}: ${what}`, () => run(seed))

for (const topology of TOPOLOGIES) it(`T11: ${topology.name}`, () => seeds.pass((seed) => new ClusterSimulation({ seed, topology })))

for (const scenario of SCENARIOS)
  it(`R46: ${scenario.name}: nothing that was acknowledged is lost`, () => seeds.pass((seed) => new ClusterSimulation({ seed, scenario })))

it('T5: a cluster gives the same hash when it is run again', () => seeds.repeat((seed) => new ClusterSimulation({ seed }), { count: 2 }))
