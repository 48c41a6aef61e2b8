// SPDX-License-Identifier: Apache-2.0
// Fixed seeds of a cluster under random faults, permanent partial failures and disk scenarios. FOUND lists regression seeds with their
// bugs.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ClusterSimulation } from './cluster-simulation.ts'
import { SCENARIOS } from './scenarios.ts'
import { TOPOLOGIES } from './topologies.ts'

const FIRST_SEED = 100
const SEEDS = 8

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

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
  it(`cluster ${seed}: every invariant holds, and a quorum serves`, () => run(seed))
for (const [seed, what] of FOUND) it(`cluster ${seed}: ${what}`, () => run(seed))

for (const topology of TOPOLOGIES) {
  it(`T11: ${topology.name}`, async () => {
    for (const seed of [2]) await new ClusterSimulation({ seed, topology }).run()
  })
}

for (const scenario of SCENARIOS) {
  it(`R46: ${scenario.name}: nothing that was acknowledged is lost`, async () => {
    await new ClusterSimulation({ seed: 1, scenario }).run()
  })
}

it('T5: a cluster gives the same hash when it is run again', async () => {
  for (const seed of [3, 11]) {
    const hashes = []
    for (let time = 0; time < 2; time++) hashes.push((await new ClusterSimulation({ seed }).run()).hash)
    assert.equal(hashes[0], hashes[1])
  }
})
