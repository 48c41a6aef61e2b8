// SPDX-License-Identifier: Apache-2.0
// Measures catch-up over a high-latency link: a restarted node from log entries, then a new member from a snapshot after compaction.
//
//   node dist/test/bench/nodes/catch-up.js [ROUND TRIP IN MS = 40] [MIB = 48]
import { MetaCluster } from '../../cluster/meta-cluster.ts'
import { done } from '../../cluster/operator-command.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import { TcpGate } from '../../cluster/tcp-gate.ts'

const VALUE_BYTES = 256 * 1024
const MIB = 1024 * 1024

async function write(cluster: MetaCluster, mib: number): Promise<void> {
  const client = cluster.client(1)
  const count = (mib * MIB) / VALUE_BYTES
  for (let at = 0; at < count; at += 8)
    await Promise.all(
      Array.from({ length: 8 }, (_, ahead) => client.put(Buffer.from(`key ${at + ahead}`), Buffer.alloc(VALUE_BYTES, at + ahead))),
    )
}

/** Waits until a node has caught up with the leader. Resolves with the time at which its first bytes arrived. */
async function caughtUp(cluster: MetaCluster, node: number): Promise<number> {
  const applied = async (of: number): Promise<number> => (await cluster.status(of).catch(() => []))[0]?.applied ?? 0
  const wanted = await applied(1)
  let beganMs = performance.now()
  let first: number | undefined
  for (let now = 0; now < wanted; now = await applied(node)) {
    if (now > 0) first ??= now
    if (now === (first ?? 0)) beganMs = performance.now()
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
  return beganMs
}

async function main(roundTripMs: number, mib: number): Promise<void> {
  const ends: (() => Promise<void> | void)[] = []
  const scope: TestScope = { after: (end) => void ends.unshift(end) }
  const say = (what: string, beganMs: number): void => {
    const seconds = (performance.now() - beganMs) / 1000
    process.stdout.write(`${what}: ${mib} MiB in ${seconds.toFixed(1)} s, ${(mib / seconds).toFixed(1)} MiB/s\n`)
  }
  try {
    // The other nodes form a low-latency quorum.
    const reach = async (node: number, port: number): Promise<string> =>
      `127.0.0.1:${node < 3 ? port : (await TcpGate.open(scope, port, roundTripMs / 2)).port}`
    const cluster = await MetaCluster.start(scope, { reach, settings: ['engine.wal_bytes=1GiB'] })
    await done(cluster.ctl('transfer', '1'))
    await cluster.process(3).kill()
    await write(cluster, mib)
    await cluster.spawn(3)
    say('entries', await caughtUp(cluster, 3))
    await cluster.spawnJoiner(4, 1)
    await done(cluster.ctl('add', '4', cluster.addressOf(4)))
    say('new member', await caughtUp(cluster, 4))
  } finally {
    for (const end of ends) await end()
  }
}

const [roundTrip = '40', size = '48'] = process.argv.slice(2)
await main(Number(roundTrip), Number(size))
process.exit()
