// SPDX-License-Identifier: Apache-2.0
// Fixed seeds of the engine simulation. FOUND lists regression seeds with their bugs.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { EngineSimulation } from './engine-simulation.ts'

const FIRST_SEED = 1
const SEEDS = 12

const FOUND: readonly (readonly [seed: number, what: string])[] = [
  [50_094, 'a disk fault that has fired ends the process, even if another is cancelled'],
  [112_150_839, 'emptying the log of a deleted topic spares the retained values that meta lacks'],
]

const run = async (seed: number): Promise<void> => {
  await new EngineSimulation({ seed }).run()
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
  it(`T14: engine ${seed}: acknowledged records are stored once and in order, and all readers agree`, () => run(seed))

for (const seed of [14, 21]) it(`engine ${seed}: no packed record of a producer is stored twice, or out of its order`, () => run(seed))

for (const [seed, what] of FOUND) it(`engine ${seed}: ${what}`, () => run(seed))

it('T5: an engine gives the same hash when it is run again', async () => {
  const hashes = []
  for (let time = 0; time < 2; time++) hashes.push((await new EngineSimulation({ seed: 2 }).run()).hash)
  assert.equal(hashes[0], hashes[1])
})
