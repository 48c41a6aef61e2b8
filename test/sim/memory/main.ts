// SPDX-License-Identifier: Apache-2.0
// Nodes under churn must hold no more memory after three times as many rounds, apart from caches that have a limit. Prints what has grown.
//
//   node dist/test/sim/memory/main.js [ROUNDS]
import { startQuietCluster } from '../cost/quiet-cluster.ts'
import { Churn } from './churn.ts'
import { growthBetween } from './growth.ts'
import { measureReachable, type Reachable } from './reachable.ts'
import { withSmallLimits } from './small-limits.ts'

/** A round takes a second. With fewer, what is kept for a minute, and its timers, would not have levelled off. */
const ROUNDS = Number(process.argv[2] ?? 80)

// The slab size of recent Node.js versions, at which a pinned slice costs most.
Buffer.poolSize = 64 * 1024

const { world, nodes } = await startQuietCluster(3, (ports) => ports, [], withSmallLimits)
const churn = new Churn(nodes)
await world.runUntil(churn.start())

async function measureAfter(rounds: number): Promise<Reachable> {
  await world.runUntil(churn.run(rounds))
  return await measureReachable({
    engine: nodes.nodes().map(({ components }) => components),
    broker: nodes.servers().map(({ components }) => components),
  })
}

for (const { text, isAllowed } of growthBetween(await measureAfter(ROUNDS), await measureAfter(2 * ROUNDS))) {
  console.log(isAllowed ? text : `FAILS: ${text}`)
  if (!isAllowed) process.exitCode = 1
}
