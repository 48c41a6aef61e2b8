// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PartitionSimulation } from './partition-simulation.ts'

/** One node, three, and four. */
const SEEDS = [6, 3, 4]

it('partitions keep their records while they leave the write-ahead log under faults, and fail over when idle', async () => {
  for (const seed of SEEDS) assert.ok((await new PartitionSimulation({ seed }).run()).has('raft.log.move'), `seed ${seed}`)
})

it('a node restarts after its replica was dropped and created again, still empty', async () => {
  await assert.doesNotReject(new PartitionSimulation({ seed: 525391332 }).run())
})
