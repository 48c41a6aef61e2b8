// SPDX-License-Identifier: Apache-2.0
// Compares acknowledgement latency before and while a fourth engine joins a three-node cluster and receives its share of the data.
//
//   node dist/test/bench/joining-engine.js [MESSAGES A SECOND = 500] [MiB STORED BEFORE = 64]
import assert from 'node:assert/strict'
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CtlCommand, runCtl } from '#cli'
import type { MetaGroupStatus } from '#contract/client/meta-admin-client'
import { NodeClock } from '#runtime'
import { MetaCluster } from '../cluster/meta-cluster.ts'
import { processorUs } from '../cluster/process-figures.ts'
import { Publisher } from '../cluster/publisher.ts'
import { RawClient } from '../cluster/raw-client.ts'

const BEFORE_MS = 20_000
const PAYLOAD = Buffer.alloc(200, 'x')
const TOPICS = 16
/** The new engine's share of the votes in eight logs with three voters each. */
const VOTES = 6
const LEADS = 2

const [rate = 500, storedMiB = 64] = process.argv.slice(2).map(Number)
const endings: (() => Promise<void> | void)[] = []
const cluster = await MetaCluster.start({ after: (end) => void endings.unshift(end) }, { settings: ['roles=meta,broker,engine'] })

await Promise.all(
  [1, 2, 3, 4].map(async (at) => {
    const publisher = new Publisher(`old${at}`, { qos: 1, window: 50, payloadBytes: 20_000 })
    await publisher.connect(cluster.process(1).port)
    await publisher.untilAcknowledged((storedMiB * 2 ** 20) / 4 / 20_000)
    publisher.destroy()
  }),
)

let waits: number[] = []
const sentAt = new Map<number, number>()
const { client } = await RawClient.connect(cluster.process(1).port, 'measure')
client.onPacket = ({ cmd, messageId = 0 }) => {
  if (cmd !== 'puback') return false
  waits.push(performance.now() - (sentAt.get(messageId) ?? 0))
  return true
}
let messageId = 0
const beganMs = performance.now()
let count = 0
const timer = setInterval(() => {
  for (const due = ((performance.now() - beganMs) * rate) / 1000; count < due; count++) {
    messageId = (messageId % 65_535) + 1
    sentAt.set(messageId, performance.now())
    client.send({ cmd: 'publish', topic: `now/${count % TOPICS}`, payload: PAYLOAD, qos: 1, dup: false, retain: false, messageId })
  }
}, 2)

let usualMs: number | undefined
const nodes = [1, 2, 3].map((node) => cluster.process(node))
let phase = { beganMs, usedUs: [] as readonly number[] }

function beginPhase(): void {
  waits = []
  phase = { beganMs: performance.now(), usedUs: nodes.map(processorUs) }
}

/** Total CPU usage matters, because nodes that share cores delay each other. */
function coresUsed(): string {
  const lastedUs = (performance.now() - phase.beganMs) * 1000
  return nodes.map((node, at) => ((processorUs(node) - (phase.usedUs[at] ?? 0)) / lastedUs).toFixed(2)).join(' + ')
}

/** Prints the acknowledgement latencies of this phase. */
function report(when: string): void {
  const sorted = [...waits].sort((a, b) => a - b)
  const part = (share: number): number => sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0
  usualMs ??= part(0.99)
  const p99 = `p99 ${part(0.99).toFixed(1)} ms (${(part(0.99) / usualMs).toFixed(1)} times)`
  console.log(`${when}: ${sorted.length} acknowledgements, median ${part(0.5).toFixed(1)} ms, ${p99}, longest ${part(1).toFixed(1)} ms`)
  console.log(`  cores used by the nodes: ${coresUsed()}`)
}

/** Runs a `robustmq ctl cluster` command in-process, because spawning it would take a core from the nodes for a second. */
async function runCommand(order: CtlCommand['order']): Promise<void> {
  const options = { file: undefined, settings: [], via: undefined, timeoutMs: 120_000, renewsTimeout: false, isJson: false }
  const addresses = new Map([1, 2, 3].map((node) => [node, cluster.addressOf(node)]))
  const links = { admin: cluster.admin.bind(cluster), setPeers: () => {} }
  assert.ok(await runCtl({ kind: 'ctl', order, options }, addresses, links, new NodeClock(), { out: () => {}, err: console.error }))
}

async function untilLogs(count: number, isCounted: (log: MetaGroupStatus) => boolean): Promise<void> {
  while ((await cluster.status(1)).filter((group) => group.votesMax > 0 && isCounted(group)).length < count) await sleep(500)
}

await sleep(2_000)
beginPhase()
await sleep(BEFORE_MS)
report('three engines')
beginPhase()
const joiner = await cluster.spawnJoiner(4, 1)
nodes.push(joiner)
await joiner.untilWritten('waiting to be made a member')
report('while the fourth process starts on the same cores')
beginPhase()
const joinedMs = performance.now()
const since = (): string => `${((performance.now() - joinedMs) / 1000).toFixed(0)} s`
await runCommand({ action: 'add', node: 4, address: cluster.addressOf(4) })
await joiner.untilReady()
await runCommand({ action: 'promote', nodes: [4] })
report(`from its adding until it is promoted (${since()})`)
await untilLogs(VOTES, ({ voters }) => voters.includes(4))
report(`from its adding until it votes in its share of the logs (${since()})`)
await untilLogs(LEADS, ({ leader }) => leader === 4)
report(`from its adding until it leads its share too (${since()})`)
beginPhase()
await sleep(BEFORE_MS)
report('four engines')
clearInterval(timer)
client.destroy()
for (const end of endings) await end()
