// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { BandwidthSimulation } from './bandwidth-simulation.ts'
import { ReturnSimulation } from './return-simulation.ts'
import { StallSimulation } from './stall-simulation.ts'

it('a standalone node keeps serving while its disk crawls', async () => {
  await assert.doesNotReject(new StallSimulation({ seed: 1 }).run())
})

for (const [seed, stall] of [
  [3, 'hang.store'],
  [6, 'hang.all.idle'],
  [12, 'crawl.files.idle'],
] as const)
  it(`a node with a stalled disk transfers leadership in time and recovers (${stall})`, async () => {
    assert.ok((await new StallSimulation({ seed }).run()).has(`stall.${stall}`))
  })

it('replicas of every kind leave and return while nodes die, and no state outlives its replica', async () => {
  const reached = await new ReturnSimulation({ seed: 2 }).run()
  const missing = ['stripe', 'partition', 'queue log', 'meta group'].filter((kind) => !reached.has(`returned ${kind}`))
  assert.deepEqual(missing, [])
})

it('a node deletes a replica that moved away while it was down', () =>
  assert.doesNotReject(new ReturnSimulation({ seed: 607974071 }).run()))

it('a meta group takes a node back while its hung disk delays the deletion of the earlier replica', () =>
  assert.doesNotReject(new ReturnSimulation({ seed: 244823267 }).run()))

it('a node behind a slow line catches up under load while unready, and all backlogs drain after an overload', async () => {
  assert.ok((await new BandwidthSimulation({ seed: 1 }).run()).has('bandwidth.far-behind'))
})
