// SPDX-License-Identifier: Apache-2.0
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { QueueSimulation } from './queue-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

for (const voters of [1, 3])
  it(`queues keep their messages under faults, also when those are relocated (${voters} voters)`, () =>
    seeds.reach((seed) => new QueueSimulation({ seed }), ['engine.queue.relocated'], {
      where: ({ configuration }) => configuration.cluster.voters === voters && configuration.bodyBytesMax > 100,
    }))
