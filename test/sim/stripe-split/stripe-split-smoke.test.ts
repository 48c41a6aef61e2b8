// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of runs in which stripes are split. The scenarios with splits are in cluster/broker/scenario.
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { StripeSplitSimulation } from './stripe-split-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

for (const kind of ['standalone', 'brokers', 'roles', 'queues', 'external'])
  it(`stripes are split in a run of kind ${kind}`, () =>
    seeds.reach((seed) => new StripeSplitSimulation({ seed }), ['stripe-split.routed'], { where: (run) => run.kind === kind }))
