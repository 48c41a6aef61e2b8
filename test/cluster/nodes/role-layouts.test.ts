// SPDX-License-Identifier: Apache-2.0
// Clusters whose founders are not all engines store messages, and only engines vote in their logs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { eventually } from '../eventually.ts'
import { MetaCluster, SPLIT_LAYOUT } from '../meta-cluster.ts'
import { metric } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { SECOND_RELEASE, THIRD_RELEASE } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import type { ServerProcess } from '../server-process.ts'

/** The longest backoff of a refused stream. */
const REOPEN_MS = 1000
const OWN_LOG = '[[topic]]\nfilter = "own/#"\nreplicas = 5\n'

test('three meta nodes, three engines and two brokers store messages, also after losing an engine', async (context) => {
  const cluster = await MetaCluster.startLayout(context, SPLIT_LAYOUT, { config: OWN_LOG })
  const [from, to] = cluster.brokers.map(({ port }) => port) as [number, number]
  await assertStores(from, to, 'plant/a')
  await assertStores(from, to, 'own/a')
  await untilLogVoters(cluster, [4, 5, 6])
  await cluster.process(4).kill()
  await assertStores(to, from, 'plant/b')
})

test('two meta nodes and one node with all roles store messages', async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta', 'meta', 'meta,broker,engine'] }, { config: OWN_LOG })
  const { port } = cluster.process(3)
  await assertStores(port, port, 'plant/a')
  await assertStores(port, port, 'own/a')
  await untilLogVoters(cluster, [3])

  await context.test('and the node does not keep reconnecting to the meta nodes', async () => {
    const connections = () => metric(cluster.process(3), 'robustmq_grpc_connections_total{outcome="made"}')
    await eventually(async () => {
      const before = await connections()
      await pause(3 * REOPEN_MS)
      assert.equal(await connections(), before)
    })
  })
})

test('a meta-only node that was drained during a pause returns to service without a restart', async (context) => {
  const founders = ['meta', 'meta', 'meta,broker,engine']
  const cluster = await MetaCluster.startLayout(context, { founders }, { settingsOf: () => ['cluster.replace_after=10s'] })
  const untilLogged = (line: RegExp) => eventually(() => assert.match(cluster.process(1).stderr + cluster.process(3).stderr, line))
  process.kill(cluster.process(2).pid, 'SIGSTOP')
  await untilLogged(/offline too long.* node=2/)
  process.kill(cluster.process(2).pid, 'SIGCONT')
  await eventually(async () => assert.doesNotMatch(await cluster.mustCtl('status'), /by outage/))
})

test('nodes that start in the wrong order say what they wait for, and are ready only while they can do their job', async (context) => {
  const cluster = await MetaCluster.plan(context, { nodes: 1 })
  const broker = await cluster.spawnBroker('early')
  const engine = await cluster.spawnJoiner(2, 1, ['roles=engine'])
  for (const node of [broker, engine]) await untilHealth(node, 503, /waiting to join the cluster/)

  await untilHealth(await cluster.spawn(1), 200)
  await broker.untilReady()
  await untilHealth(broker, 503, /the cluster has no engine/)
  await assertWaitFails(cluster, /is not ready: logs: the cluster has no engine/)
  assert.match(await cluster.mustCtl('status'), /! node \d+ is not ready: logs: the cluster has no engine/)

  assert.match(await cluster.mustCtl('add', '2', cluster.addressOf(2)), /without being promoted/)
  await cluster.mustCtl('wait')
  await assertStores(broker.port, broker.port, 'plant/a')
  await untilHealth(engine, 200, /under-replicated, with 1 of 3 engines/)

  // A frozen process keeps its connections open.
  process.kill(engine.pid, 'SIGSTOP')
  await untilHealth(broker, 503, /no leader for the logs/)
  await untilHealth(cluster.process(1), 200)
  await engine.kill()
  await assertWaitFails(cluster, /no leader for the logs/)
})

test('a meta+broker node serves clients without voting in the logs, and may gain the engine role but not lose it', async (context) => {
  let roles = 'meta,broker'
  const settingsOf = (node: number): readonly string[] => (node === 1 ? [`roles=${roles}`] : [])
  const cluster = await MetaCluster.startLayout(context, { founders: [roles], joiners: ['broker,engine'] }, { config: OWN_LOG, settingsOf })
  const restartAs = async (changed: string): Promise<ServerProcess> => {
    await cluster.process(1).kill()
    roles = changed
    return await cluster.spawn(1)
  }
  await assertStores(cluster.process(2).port, cluster.process(1).port, 'own/a')
  await untilLogVoters(cluster, [2])
  await eventually(async () => {
    for (const { votesMax } of await cluster.status(1)) assert.equal(votesMax, 0, 'node 1 has no replica of a log')
  })

  await (await restartAs('meta,broker')).untilReady()
  await cluster.mustCtl('wait')
  await assertStores(cluster.process(1).port, cluster.process(2).port, 'plant/a')

  await restartAs('meta,broker,engine')
  await untilLogVoters(cluster, [1, 2])

  const refused = await restartAs('meta,broker')
  assert.equal(await refused.exited, 2)
  assert.match(refused.stderr, /holds replicas of the logs for the role "engine"/)
})

test('a meta-only founder that gains the engine role joins the existing stripes instead of founding its own', async (context) => {
  let changed: readonly string[] = []
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['broker,engine'] }, { settingsOf: () => changed })
  await assertStores(cluster.process(2).port, cluster.process(2).port, 'plant/a')
  await cluster.process(1).stop()
  changed = ['roles=meta,broker,engine']
  await cluster.spawn(1)
  await untilLogVoters(cluster, [1, 2])
  await cluster.mustCtl('wait')
  await assertStores(cluster.process(1).port, cluster.process(2).port, 'plant/b')
})

test('a founder without the meta role works, and warns that it votes in the metadata', async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,broker', 'engine'] })
  await untilLogVoters(cluster, [2])
  await assertStores(cluster.process(1).port, cluster.process(1).port, 'plant/a')
  await untilHealth(cluster.process(2), 200, /votes in the metadata without the role/)
})

for (const second of ['meta', 'meta,engine'])
  test(`a cluster of the release d2c4ba7c founded on meta and ${second} nodes, whose logs never had a leader, works after the upgrade`, async (context) => {
    const { executable } = buildReleased(SECOND_RELEASE)
    const cluster = await MetaCluster.start(context, {
      nodes: 2,
      executable,
      settingsOf: (node) => (node === 2 ? [`roles=${second}`] : []),
    })
    const engine = await cluster.spawnJoiner(3, 1, ['roles=engine'], executable)
    // The ctl of d2c4ba7c waits for leaderless logs, and the current one is refused.
    const added = await cluster.ctlOf(buildReleased(THIRD_RELEASE).executable, 'add', '3', cluster.addressOf(3))
    assert.equal(added.code, 0, added.stderr)
    await engine.untilReady()
    assert.match((await cluster.ctlOf(executable, 'status')).stdout, /no leader/)

    await Promise.all(cluster.nodes.map((node) => cluster.process(node).stop()))
    const upgraded = [await cluster.spawn(1), await cluster.spawn(2), await cluster.spawnJoiner(3, 1, ['roles=broker,engine'])]
    await Promise.all(upgraded.map((node) => node.untilReady()))
    await cluster.mustCtl('wait')
    await assertStores(cluster.process(3).port, cluster.process(3).port, 'plant/a')
  })

const untilHealth = ({ httpPort }: ServerProcess, status: number, text = /"ready"/): Promise<void> =>
  eventually(async () => {
    const response = await fetch(`http://127.0.0.1:${httpPort}/health/ready`).catch(() => assert.fail('the admin port is closed'))
    assert.match(await response.text(), text)
    assert.equal(response.status, status)
  })

async function assertWaitFails(cluster: MetaCluster, reason: RegExp): Promise<void> {
  const { code, stderr } = await cluster.ctl('wait', '--timeout', '1s')
  assert.equal(code, 1)
  assert.match(stderr, reason)
}

/** A QoS 1 message that is published at one port reaches a subscriber at the other. */
async function assertStores(from: number, to: number, topic: string): Promise<void> {
  const { client: subscriber } = await RawClient.connect(to, `subscriber ${topic}`)
  subscriber.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 1 }] })
  await subscriber.next('suback')
  const { client: publisher } = await RawClient.connect(from, `publisher ${topic}`)
  publisher.send({ cmd: 'publish', messageId: 1, topic, payload: `for ${topic}`, qos: 1, dup: false, retain: false })
  assert.equal((await publisher.next('puback')).reasonCode ?? 0, 0)
  assert.equal((await subscriber.next('publish')).payload.toString(), `for ${topic}`)
}

const untilLogVoters = (cluster: MetaCluster, engines: readonly number[]): Promise<void> =>
  eventually(async () => {
    const logs = (await cluster.status(Math.max(...engines))).filter(({ votesMax }) => votesMax > 0)
    assert.deepEqual([...new Set(logs.map(({ voters }) => voters.join(' ')))], [engines.join(' ')])
  })
