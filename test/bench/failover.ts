// SPDX-License-Identifier: Apache-2.0
// The longest pause in acknowledgements at two nodes of three while the third is killed or stands still, for each node in turn.
//
//   node dist/test/bench/failover.js
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { MetaCluster } from '../cluster/meta-cluster.ts'
import { Publisher } from '../cluster/publisher.ts'

/** Enough to reach every log. Acknowledgements come in order, so one log without a leader holds all of them up. */
const TOPICS = 64
const CALM_MS = 2_000
const FAULT_MS = 6_000

/** One publisher has QoS 1, the other QoS 2. */
async function longestPauseMs(cluster: MetaCluster, victim: number, name: string, fault: () => unknown): Promise<number> {
  let longestMs = 0
  const watch = async (node: number, at: number) => {
    let lastMs: number | undefined
    const onAck = (): void => {
      const nowMs = performance.now()
      longestMs = Math.max(longestMs, nowMs - (lastMs ?? nowMs))
      lastMs = nowMs
    }
    const topicOf = (sequence: number): string => `load/${sequence % TOPICS}`
    const publisher = new Publisher(`${name}-${victim}-${node}`, { qos: at === 0 ? 1 : 2, window: 8, topicOf, onAck })
    await publisher.connect(cluster.process(node).port)
    return { publisher, onAck }
  }
  const watched = await Promise.all(cluster.nodes.filter((node) => node !== victim).map(watch))
  await sleep(CALM_MS)
  longestMs = 0
  await fault()
  await sleep(FAULT_MS)
  for (const { publisher, onAck } of watched) {
    // A pause that has not ended counts too.
    onAck()
    publisher.destroy()
  }
  return longestMs
}

const endings: (() => Promise<void> | void)[] = []
try {
  const cluster = await MetaCluster.start({ after: (end) => void endings.unshift(end) }, { settings: ['roles=meta,broker,engine'] })
  for (const node of cluster.nodes) {
    // The worst case: it leads all groups.
    await cluster.ctl('transfer', String(node))
    const { pid } = cluster.process(node)
    const stillMs = await longestPauseMs(cluster, node, 'still', () => process.kill(pid, 'SIGSTOP'))
    process.kill(pid, 'SIGCONT')
    await sleep(CALM_MS)
    await cluster.ctl('transfer', String(node))
    const killedMs = await longestPauseMs(cluster, node, 'killed', () => cluster.process(node).kill())
    await (await cluster.spawn(node)).untilReady()
    console.log(`node ${node}: ${killedMs.toFixed(0)} ms when it is killed, ${stillMs.toFixed(0)} ms when it stands still`)
  }
} finally {
  for (const end of endings) await end()
}
