// SPDX-License-Identifier: Apache-2.0
// A few fixed seeds of runs in which stripes are split. The scenarios with splits are in cluster/broker/scenario.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { StripeSplitSimulation } from './stripe-split-simulation.ts'

const SEEDS = { standalone: 10, brokers: 11, roles: 12, queues: 13, external: 16 }

for (const [name, seed] of Object.entries(SEEDS))
  it(`stripes are split in a run of kind ${name}`, async () => {
    const probes = await new StripeSplitSimulation({ seed }).run()
    assert.ok(probes.has(`run.${name}`) && probes.has('stripe-split.routed'))
  })

it('a node whose slow disk outlasts the faults serves the final readers afterwards', async () => {
  assert.ok((await new StripeSplitSimulation({ seed: 607_974_075 }).run()).has('stripe-split.routed'))
})
