// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { addReached, type Reached } from '../reached.ts'
import { GroupSimulation } from './group-simulation.ts'

/** A single node and a cluster. */
const SEEDS = [3, 2]
/** Run only while a probe is missing: any change of timing in the product changes what a seed reaches. */
const SPARE_SEEDS = [4, 5, 6, 7, 8, 9]
const PROBES = ['good-last-attempt', 'dead-letter', 'parked']

it('share groups and RocketMQ groups lose only poison jobs', async () => {
  const reached: Reached = new Map()
  for (const seed of SEEDS) addReached(reached, await new GroupSimulation({ seed }).run())
  const missing = () => PROBES.filter((probe) => !reached.has(`group.${probe}`))
  for (const seed of SPARE_SEEDS) if (missing().length > 0) addReached(reached, await new GroupSimulation({ seed }).run())
  assert.deepEqual(missing(), [])
})

it('a seed with groups gives the same run twice', async () => {
  const [first, second] = [new GroupSimulation({ seed: 3 }), new GroupSimulation({ seed: 3 })]
  await first.run()
  await second.run()
  assert.equal(first.world.trace.hash(), second.world.trace.hash())
})
