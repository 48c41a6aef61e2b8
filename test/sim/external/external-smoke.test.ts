// SPDX-License-Identifier: Apache-2.0
// Some fixed seeds of nodes with external topics.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { addReached, type Reached } from '../reached.ts'
import { ExternalSimulation } from './external-simulation.ts'

const SEEDS = [
  // One node, whose uploads return after their epoch is closed.
  22,
  // One node with Kafka transactions.
  26,
  // Three nodes, and live delivery that waits for the store.
  25,
  // The stores are down for a minute.
  27,
  // A subscriber of '#' resumes during the outage with external messages in flight, which must not hold back local ones.
  12326391,
  // A new subscription's retained message must not overtake a postponed one of its topic.
  607974042,
]
const PATHS = ['pinned', 'late-pointer', 'released', 'closed', 'unpinned', 'swept'].map((path) => `engine.intake.${path}`)

it('external topics lose nothing under faults, delete only what is packed, and leave no object behind', async () => {
  const reached: Reached = new Map()
  for (const seed of SEEDS) addReached(reached, await new ExternalSimulation({ seed }).run())
  const missed = [...PATHS, 'engine.external.live-held', 'local.delivered-in-outage'].filter((path) => !reached.has(path))
  assert.deepEqual(missed, [])
})

it('a run with external topics has the same trace when it is run again', async () => {
  const hashes = []
  for (let time = 0; time < 2; time++) {
    const simulation = new ExternalSimulation({ seed: 1 })
    await simulation.run()
    hashes.push(simulation.world.trace.hash())
  }
  assert.equal(hashes[0], hashes[1])
})
