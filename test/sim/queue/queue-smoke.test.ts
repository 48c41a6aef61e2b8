// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { QueueSimulation } from './queue-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

for (const voters of [1, 3])
  it(`queues keep their messages under faults, also when those are relocated (${voters} voters)`, () =>
    seeds.reach((seed) => new QueueSimulation({ seed }), ['engine.queue.relocated'], {
      where: ({ configuration }) => configuration.cluster.voters === voters && configuration.bodyBytesMax > 100,
    }))

const REGRESSIONS = [
  [5, 'a read whose entries are released meanwhile is repeated'],
  [1045, 'a node that lags in the root group keeps a replica that was assigned back to it'],
  [2172, 'a channel whose acknowledgements were not committed gets no close-ok'],
  [607974018, 'a message whose grant was lost in a failover goes to another consumer'],
] as const

for (const [seed, title] of REGRESSIONS) it(title, () => assert.doesNotReject(new QueueSimulation({ seed }).run()))
