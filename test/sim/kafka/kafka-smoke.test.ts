// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { addReached, type Reached } from '../reached.ts'
import { KafkaSimulation } from './kafka-simulation.ts'

/** Two single nodes and a cluster. */
const SEEDS = [3, 9, 8]
/** Run only while a probe is missing: any change of timing in the product changes what a seed reaches. */
const SPARE_SEEDS = [1, 2, 4, 5, 7, 10]
const PROBES = ['classic.committed', 'classic.aborted', 'kip890.committed', 'kip890.aborted', 'fenced', 'late-request']

it('Kafka transactions process every input exactly once under faults', async () => {
  const reached: Reached = new Map()
  for (const seed of SEEDS) addReached(reached, await new KafkaSimulation({ seed }).run())
  const missing = () => PROBES.filter((probe) => !reached.has(`kafka.${probe}`))
  for (const seed of SPARE_SEEDS) if (missing().length > 0) addReached(reached, await new KafkaSimulation({ seed }).run())
  assert.deepEqual(missing(), [])
})

it('a seed with Kafka clients gives the same run twice', async () => {
  const [first, second] = [new KafkaSimulation({ seed: 6 }), new KafkaSimulation({ seed: 6 })]
  await first.run()
  await second.run()
  assert.equal(first.world.trace.hash(), second.world.trace.hash())
})
