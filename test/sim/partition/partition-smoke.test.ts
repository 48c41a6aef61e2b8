// SPDX-License-Identifier: Apache-2.0
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { PartitionSimulation } from './partition-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

for (const voters of [1, 3, 4])
  it(`partitions keep their records while they leave the write-ahead log under faults, and fail over when idle (${voters} voters)`, () =>
    seeds.reach((seed) => new PartitionSimulation({ seed }), ['raft.log.move'], {
      where: ({ configuration }) => configuration.cluster.voters === voters,
    }))
