// SPDX-License-Identifier: Apache-2.0
// Fixed seeds of the metadata simulation. FOUND lists regression seeds with their bugs.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { MetaSimulation } from './meta-simulation.ts'

const SEEDS = [1, 2, 3] as const

const FOUND: readonly (readonly [seed: number, what: string])[] = [
  [63, 'a node that loses a leadership during startup still finishes starting'],
  [1046, 'a write that lacks its last sector is truncated, even if that sector held only one bit of the record table'],
  [50_245, 'the operator does not mistake a cluster for empty when only a starting node answers'],
  [70_357, 'a node whose registration always times out discovers that it was applied'],
  [93_064, "a follower that already has a snapshot's contents reports that, and gets the following entries"],
]

const run = async (seed: number): Promise<void> => {
  await new MetaSimulation({ seed }).run()
}

for (const seed of SEEDS)
  it(`T13: metadata cluster ${seed}: watches agree on one history, each write is in it once, sessions have one owner, and replicas are equal`, () =>
    run(seed))
for (const [seed, what] of FOUND) it(`metadata cluster ${seed}: ${what}`, () => run(seed))

it('T5: a metadata cluster gives the same hash when it is run again', async () => {
  const hashes = []
  for (let time = 0; time < 2; time++) hashes.push((await new MetaSimulation({ seed: 2 }).run()).hash)
  assert.equal(hashes[0], hashes[1])
})
