// SPDX-License-Identifier: Apache-2.0
// The longest pause in acknowledgements at two nodes of three while the third is killed or paused, for each node in turn.
// With `isolated`: the time until a client of an isolated node gets a PUBACK from another node.
//
//   node dist/test/bench/failover.js [isolated]
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { GatedLinks } from '../cluster/gated-links.ts'
import { MetaCluster } from '../cluster/meta-cluster.ts'
import { Publisher } from '../cluster/publisher.ts'
import { RawClient } from '../cluster/raw-client.ts'
import type { TestScope } from '../cluster/server-process.ts'

/** Enough to reach every log. Acknowledgements come in order, so one log without a leader holds all of them up. */
const TOPICS = 64
const SETTINGS = ['roles=meta,broker,engine']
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

/** The client is idle and has no keep-alive, so only its node can tell it to leave. */
async function measureIsolation(scope: TestScope): Promise<void> {
  const links = new GatedLinks(scope)
  const cluster = await MetaCluster.start(scope, { settings: SETTINGS, reach: links.reach })
  const connect = async (node: number): Promise<RawClient> =>
    (await RawClient.connectPatiently(cluster.process(node).port, 'device', { clean: false })).client
  for (const node of cluster.nodes) {
    await cluster.ctl('transfer', String(node))
    const stranded = await connect(node)
    const cutMs = performance.now()
    links.isolate(cluster, node)
    await stranded.untilClosed()
    const closedMs = performance.now() - cutMs
    const moved = await connect((node % cluster.nodes.length) + 1)
    moved.send({ cmd: 'publish', topic: 'load/0', payload: '', qos: 1, retain: false, dup: false, messageId: 1 })
    await moved.next('puback')
    console.log(`node ${node}: disconnected after ${closedMs.toFixed(0)} ms, served after ${(performance.now() - cutMs).toFixed(0)} ms`)
    links.repair()
    await sleep(FAULT_MS)
  }
}

async function measurePauses(scope: TestScope): Promise<void> {
  const cluster = await MetaCluster.start(scope, { settings: SETTINGS })
  for (const node of cluster.nodes) {
    // The worst case: the isolated node leads all groups.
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
}

const endings: (() => Promise<void> | void)[] = []
try {
  const measure = process.argv[2] === 'isolated' ? measureIsolation : measurePauses
  await measure({ after: (end) => void endings.unshift(end) })
} finally {
  for (const end of endings) await end()
}
