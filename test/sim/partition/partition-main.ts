// SPDX-License-Identifier: Apache-2.0
// Runs seeds of nodes with Kafka partitions, and reports a failure so that it can be repeated.
import type { ClusterArguments } from '../cluster/cluster-main.ts'
import { explain, kindOf } from '../failure.ts'
import { addReached, type Reached, reachedLine } from '../reached.ts'
import { PartitionSimulation } from './partition-simulation.ts'

/** Resolves with the exit code. */
export async function runPartitions({ from, count, brief, tailLines }: ClusterArguments): Promise<number> {
  const reached: Reached = new Map()
  for (let seed = from; seed < from + count; seed++) {
    try {
      addReached(reached, await new PartitionSimulation({ seed }).run())
    } catch (error) {
      const again = new PartitionSimulation({ seed, recording: true })
      if (brief) process.stdout.write(`found ${seed} ${kindOf(error)}\n`)
      else await explain(error, { again, name: `partitions ${seed}`, repeat: `--partitions --seed ${seed}`, tailLines, sameBy: kindOf })
      return 1
    }
  }
  process.stdout.write(`all ${count} runs with partitions passed\n${reachedLine(reached)}`)
  return 0
}
