// SPDX-License-Identifier: Apache-2.0
// Some fixed seeds of the engine under faults. A seed that has once found a bug is in FOUND with what it found.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { EngineSimulation } from './engine-simulation.ts'

const FIRST_SEED = 1
const SEEDS = 12

const FOUND: readonly (readonly [seed: number, what: string])[] = [
  [50_094, 'a disk failure that has struck ends the process, also when another one is taken back'],
]

const run = async (seed: number): Promise<void> => {
  await new EngineSimulation({ seed }).run()
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
  it(`T14: engine ${seed}: what was acknowledged is there, once, in order, and the same for everybody`, () => run(seed))

for (const seed of [14, 21]) it(`engine ${seed}: no packed record of a producer is stored twice, or out of its order`, () => run(seed))

for (const [seed, what] of FOUND) it(`engine ${seed}: ${what}`, () => run(seed))

it('T5: an engine gives the same hash when it is run again', async () => {
  const hashes = []
  for (let time = 0; time < 2; time++) hashes.push((await new EngineSimulation({ seed: 2 }).run()).hash)
  assert.equal(hashes[0], hashes[1])
})
