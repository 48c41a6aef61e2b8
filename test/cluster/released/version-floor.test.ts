// SPDX-License-Identifier: Apache-2.0
// Which releases can share a cluster, and the cluster version while a member is absent (D-1720, D-1721).
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { PROGRAM_VERSION } from '../../../src/meta/program-version.ts'
import { depth } from '../../depth.ts'
import { ctl } from '../amqp/admin-calls.ts'
import { PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ProtocolTraffic, threeBrokers } from '../protocol-traffic.ts'
import { assertDelivery, distinctReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import type { ServerProcess } from '../server-process.ts'
import { PREVIOUS_RELEASE, RELEASE_0_2_0, RELEASE_0_3_0, releaseAt } from './commits.ts'
import { listing } from './data-listing.ts'
import { buildReleased } from './program.ts'

const untilClusterVersion = (cluster: MetaCluster, version: number): Promise<void> =>
  eventually(async () => assert.equal((await cluster.admin(1).members()).clusterVersion, version))

const startNodes = (cluster: MetaCluster, nodes: readonly number[], executable?: string): Promise<unknown> =>
  Promise.all(nodes.map(async (node) => (await cluster.spawn(node, undefined, executable)).untilReady()))

test('two of three founders serve everything; the third is refused on the previous release and joins on this one', async (context) => {
  const { executable } = buildReleased(PREVIOUS_RELEASE)
  const { settingsOf, brokerOf } = await threeBrokers()
  const cluster = await MetaCluster.plan(context, { settingsOf })
  let serving = [1, 2]
  await startNodes(cluster, serving)
  assert.equal((await cluster.admin(1).members()).clusterVersion, PROGRAM_VERSION)
  const traffic = new ProtocolTraffic(context, 'founders', () => serving.map((node) => brokerOf(cluster.process(node), node)))
  await traffic.progress()

  const older = await cluster.spawn(3, undefined, executable)
  for (const process of [older, cluster.process(1)]) await process.untilWritten('run a newer one on node 3')
  await traffic.progress()
  assert.doesNotMatch(older.stdout + older.stderr, / ready: /)
  await older.kill()

  await startNodes(cluster, [3])
  await eventually(async () => {
    const voters = (await cluster.status(1)).map(({ voters }) => voters.toSorted().join())
    assert.deepEqual([...new Set(voters)], ['1,2,3'])
  })
  serving = [3]
  await traffic.during(() => cluster.process(1).kill())
  await traffic.verify()
})

for (const commit of depth([RELEASE_0_2_0], [RELEASE_0_2_0, RELEASE_0_3_0]))
  test(`a cluster of ${releaseAt(commit).name} refuses a rolling upgrade, and is upgraded all at once without waiting for an absent node`, (context) =>
    upgradeAtOnce(context, buildReleased(commit).executable))

async function upgradeAtOnce(context: TestContext, executable: string): Promise<void> {
  const advice = 'upgrade all nodes to 0.4.0 and finalize'
  const { settingsOf, brokerOf } = await threeBrokers()
  let runsThisRelease = false
  const cluster = await MetaCluster.start(context, {
    settingsOf: (node) => (runsThisRelease ? [...settingsOf(node), 'cluster.finalize_after=0s'] : ['roles=meta,broker,engine']),
    executable,
  })
  await subscribeAndLeave(cluster.process(1).port, 'reader', 2)
  const publisher = new Publisher('p', { qos: 2, window: 20 })
  await publisher.connect(cluster.process(1).port)
  await publisher.untilAcknowledged(200)
  publisher.destroy()

  await cluster.process(3).stop()
  const data = listing(cluster.directoryOf(3))
  const early = await cluster.spawn(3)
  assert.equal(await early.exited, 1)
  assert.match(early.stderr, new RegExp(`node [12] runs a release before 0.4.0.*${advice}`))
  assert.deepEqual(listing(cluster.directoryOf(3)), data)
  const broker = await cluster.spawnBroker('early')
  await broker.untilWritten(advice)
  await broker.kill()

  await Promise.all([1, 2].map((node) => cluster.process(node).kill()))
  runsThisRelease = true
  await startNodes(cluster, [1, 2])
  await untilClusterVersion(cluster, VERSION_FLOOR)
  const traffic = new ProtocolTraffic(context, 'upgraded', () => [brokerOf(cluster.process(1), 1)])
  await traffic.progress()

  // The refused start has left the data of node 3 fit for its old release, which now cannot keep a member from restarting.
  runsThisRelease = false
  const older = await cluster.spawn(3, undefined, executable)
  for (const process of [older, cluster.process(1)]) await process.untilWritten(advice)
  runsThisRelease = true
  await cluster.process(2).kill()
  await startNodes(cluster, [2])
  await older.kill()

  await startNodes(cluster, [3])
  await untilClusterVersion(cluster, PROGRAM_VERSION)
  await traffic.verify()
  const { port } = cluster.process(3)
  await publisher.finish(port)
  assertDelivery([publisher], await readAll(port, 'reader', distinctReached(publisher.sent)), { qos: 2 })
}

test('a cluster whose upgrade to the previous release is not finalized refuses every new node, and keeps its rollback', async (context) => {
  const [oldest, previous] = [buildReleased(RELEASE_0_3_0).executable, buildReleased(PREVIOUS_RELEASE).executable]
  const cluster = await MetaCluster.start(context, {
    executable: oldest,
    settings: ['roles=meta,broker,engine', 'engine.stripes=1', `admin.password=${PASSWORD}`],
  })
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).kill()))
  await startNodes(cluster, cluster.nodes, previous)
  const assertRefused = async (node: ServerProcess): Promise<void> => {
    assert.equal(await node.exited, 1, node.stderr)
    assert.match(node.stderr, /node [12] runs 0.4.0, and the upgrade to that release is not finalized.*ctl cluster finalize/)
  }

  await cluster.process(3).stop()
  const data = listing(cluster.directoryOf(3))
  await assertRefused(await cluster.spawn(3))
  assert.deepEqual(listing(cluster.directoryOf(3)), data)
  await assertRefused(await cluster.spawnBroker('early'))
  assert.equal((await cluster.admin(1).members()).members.length, 3)

  // The members come back only after the node has asked for them.
  await Promise.all([1, 2].map((node) => cluster.process(node).kill()))
  const early = await cluster.spawn(3)
  await early.untilWritten('opened the data')
  await startNodes(cluster, [1, 2], previous)
  await assertRefused(early)

  await startNodes(cluster, [3], oldest)
  await cluster.process(3).stop()
  await startNodes(cluster, [3], previous)
  await untilClusterVersion(cluster, releaseAt(RELEASE_0_3_0).version)
  await eventually(async () => ctl(cluster.process(1).httpPort, 'cluster', 'finalize'))
  await cluster.process(3).stop()
  await startNodes(cluster, [3])
})
