// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { QueueSimulation } from './queue-simulation.ts'

/** One node, and three. */
const SEEDS = [4, 21]

it('queues keep their messages under faults, also when those are relocated', async () => {
  for (const seed of SEEDS) assert.ok((await new QueueSimulation({ seed }).run()).has('engine.queue.relocated'), `seed ${seed}`)
})

const REGRESSIONS = [
  [5, 'a read whose entries are released meanwhile is repeated'],
  [1045, 'a node that lags in the root group keeps a replica that was assigned back to it'],
  [2172, 'a channel whose acknowledgements were not committed gets no close-ok'],
  [607974018, 'a message whose grant was lost in a failover goes to another consumer'],
] as const

for (const [seed, title] of REGRESSIONS) it(title, () => assert.doesNotReject(new QueueSimulation({ seed }).run()))
