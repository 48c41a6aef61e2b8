// SPDX-License-Identifier: Apache-2.0
// A rolling upgrade from the previous release while clients of every protocol keep working.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PROGRAM_VERSION } from '../../../src/meta/program-version.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ProtocolTraffic, threeBrokers } from '../protocol-traffic.ts'
import { assertDelivery, distinctReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { PREVIOUS_RELEASE as commit, releaseAt } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'

test(`three nodes on ${commit.slice(0, 8)} are upgraded under load without loss, and without duplicates at QoS 2`, async (context) => {
  const { executable } = buildReleased(commit)
  const { settingsOf, brokerOf } = await threeBrokers()
  let added: readonly string[] = []
  const cluster = await MetaCluster.start(context, { settingsOf: (node) => [...settingsOf(node), ...added], executable })
  const traffic = new ProtocolTraffic(context, 'upgrade', () => cluster.nodes.map((node) => brokerOf(cluster.process(node), node)))
  const clusterVersionOn = async (node: number): Promise<number> => (await cluster.admin(node).members()).clusterVersion
  await subscribeAndLeave(cluster.process(1).port, 'reader', 2)
  const publisher = new Publisher('p', { qos: 2, window: 50 })
  const publishMore = (): Promise<void> => publisher.untilAcknowledged(publisher.acknowledged.size + 500)
  await traffic.progress()

  added = ['cluster.finalize_after=0s']
  for (const node of cluster.nodes) {
    assert.equal(await clusterVersionOn(1), releaseAt(commit).version, `node ${node} still holds the cluster version back`)
    if (node === 3) {
      const status = await cluster.mustCtl('status')
      assert.ok(status.includes(`a rollback to ${releaseAt(commit).name} is possible. Not upgraded yet: node 3.`), status)
    }
    await publisher.connect(cluster.process((node % 3) + 1).port)
    await traffic.during(async () => {
      await publishMore()
      await cluster.process(node).stop()
      await publishMore()
      await (await cluster.spawn(node)).untilReady()
      await publishMore()
      publisher.destroy()
    })
  }

  for (const node of cluster.nodes) await eventually(async () => assert.equal(await clusterVersionOn(node), PROGRAM_VERSION))
  const broker = await cluster.spawnBroker('broker')
  await traffic.during(() => broker.untilReady())
  await traffic.verify()
  await publisher.finish(broker.port)
  assertDelivery([publisher], await readAll(broker.port, 'reader', distinctReached(publisher.sent)), { qos: 2 })

  assert.equal(await cluster.process(3).stop(), 0)
  added = []
  const downgraded = await cluster.spawn(3, undefined, executable)
  assert.equal(await downgraded.exited, 1)
  assert.match(downgraded.stderr, /was written by a newer version/)
})
