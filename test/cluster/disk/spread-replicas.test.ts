// SPDX-License-Identifier: Apache-2.0
// More engines than replicas: each stores a share of the messages, and all serve every message.
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { test } from 'node:test'
import type { GroupSummary } from '../../../src/cli/cluster/cluster-inspector.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { done, picture } from '../operator-command.ts'
import { assertDelivery, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'

const ALL_ROLES = 'roles=meta,broker,engine'
/** Gives each topic its own log, whose files are deleted when no longer needed. */
const OWN_LOGS = ['engine.default_model=independent', 'engine.segment_bytes=1MiB', 'engine.retention.check_interval=1s']
const TOPICS = 8
const STEP = 600

test('a fourth engine joins under load and takes its share, another is drained and removed, and every node still serves all messages', {
  timeout: 600_000,
}, async (context) => {
  const cluster = await MetaCluster.start(context, { settings: [ALL_ROLES, ...OWN_LOGS] })
  const portOf = (node: number): number => cluster.process(node).port
  for (const node of [1, 2, 4]) await subscribeAndLeave(portOf(node === 4 ? 3 : node), `reader ${node}`, 1)
  const publishers = Array.from({ length: TOPICS }, (_, at) => new Publisher(`p${at}`, { qos: 1, window: 5, payloadBytes: 5_000 }))
  for (const [at, publisher] of publishers.entries()) await publisher.connect(portOf(1 + (at % 2)))
  for (const publisher of publishers) await publisher.untilAcknowledged(STEP)
  const joiner = await cluster.spawnJoiner(4, 1)
  await done(cluster.ctl('add', '4', cluster.addressOf(4)))
  await joiner.untilReady()
  await done(cluster.ctl('promote', '4', '--timeout', '120s'))
  await until(async () => votesOf(4, await logsOf(cluster)) >= TOPICS / 2, {
    what: 'node 4 votes in its share of the logs',
    timeoutMs: 180_000,
  })
  for (const publisher of publishers) publisher.stopping = true
  const isShared = (logs: readonly GroupSummary[]): boolean =>
    logs.length >= TOPICS && logs.every(({ learners, voters }) => learners.length === 0 && voters.length === 3)
  await until(async () => isShared(await logsOf(cluster)), {
    what: 'each log has full replicas on three of four nodes',
    timeoutMs: 180_000,
  })
  for (const { group, voters, partial } of await logsOf(cluster))
    assert.ok(!voters.some((node) => partial.includes(node)), `who votes in ${group} has all of it`)
  const all = publishers.reduce((sum, { sent }) => sum + sent, 0) * 5_000
  await until(async () => [1, 2, 3, 4].every((node) => sizeOf(`${cluster.directoryOf(node)}/logs`) < all * 0.95), {
    what: 'no node has all messages',
    timeoutMs: 180_000,
  })

  await done(cluster.ctl('drain', '3'))
  await until(async () => (await logsOf(cluster)).every(({ voters }) => voters.length === 3 && !voters.includes(3)), {
    what: 'others have the votes of node 3',
    timeoutMs: 180_000,
  })
  await done(cluster.ctl('wait'))
  await done(cluster.ctl('remove', '3'))
  for (const publisher of publishers) publisher.destroy()
  for (const publisher of publishers) await publisher.finish(portOf(4))
  for (const node of [1, 2, 4])
    assertDelivery(publishers, await readAll(portOf(node), `reader ${node}`, lastReached(publishers)), { qos: 1 })
})

/** The Raft groups of the topics' logs. */
const logsOf = async (cluster: MetaCluster): Promise<readonly GroupSummary[]> =>
  (await picture(cluster)).groups.filter(({ votesMax, commit }) => votesMax > 0 && commit > STEP / 10)

const votesOf = (node: number, logs: readonly GroupSummary[]): number => logs.filter(({ voters }) => voters.includes(node)).length

function sizeOf(directory: string): number {
  let bytes = 0
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }))
    bytes += statSync(`${directory}/${name}`, { throwIfNoEntry: false })?.size ?? 0
  return bytes
}
