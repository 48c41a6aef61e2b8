// SPDX-License-Identifier: Apache-2.0
// Some fixed seeds of upgraded installations. The probes prove that a seed still draws what its name says.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { BrokerSimulation } from '../cluster/broker/broker-simulation.ts'
import { composeProduction } from '../composition.ts'
import { Simulation } from '../simulation.ts'

const FROM_0_2_0 = 'upgrade.created-10.finalized-10.ran-10'
const MOVES_UNDER_LOAD = [FROM_0_2_0, 'upgrade.finalizes-under-load', 'handover.completed']

function assertReached(reached: ReadonlyMap<string, number>, probes: readonly string[]): void {
  assert.deepEqual(
    probes.filter((probe) => !reached.has(probe)),
    [],
  )
}

const SINGLE: readonly (readonly [seed: number, what: string, probes: readonly string[]])[] = [
  [45, 'a node from 0.2.0 is finalized between crashes, and its Sparkplug topics keep their order', MOVES_UNDER_LOAD],
  [140, 'a node from 0.2.0 keeps its hashing and its rollback across restarts', [FROM_0_2_0, 'upgrade.finalizes-never']],
  [19, 'a node that came from 0.2.0 through an unfinalized 0.3.0 meets every guarantee', ['upgrade.created-10.finalized-10.ran-11']],
  [12, 'an unfinalized node from 0.3.0 meets every guarantee', ['upgrade.created-11.finalized-11.ran-11', 'upgrade.finalizes-never']],
]

for (const [seed, what, probes] of SINGLE)
  it(`seed ${seed}: ${what}`, async () => {
    const simulation = new Simulation({ seed, compose: composeProduction, shares: true, drawsInstallation: true })
    assertReached((await simulation.run()).probes, probes)
  })

it('a cluster from 0.2.0 is finalized under faults, and its Sparkplug topics keep their order', async () => {
  assertReached((await new BrokerSimulation({ seed: 59, drawsInstallation: true }).run()).probes, MOVES_UNDER_LOAD)
})
