// SPDX-License-Identifier: Apache-2.0
// The nodes of a cluster of the version before are exchanged for those of today one after the other, while clients go on.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'
import { assertDelivery, distinctReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { CLUSTER_BEFORE } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'

test('three nodes of the version before are exchanged under load at QoS 2: nothing is lost, and nothing comes twice', async (context) => {
  const { executable } = buildReleased(CLUSTER_BEFORE)
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'], executable })
  await subscribeAndLeave(cluster.process(1).port, 'reader', 2)
  const publisher = new Publisher('p', { qos: 2, window: 50 })
  for (const node of cluster.nodes) {
    await publisher.connect(cluster.process((node % 3) + 1).port)
    await publisher.untilAcknowledged(publisher.acknowledged.size + 500)
    await cluster.process(node).stop()
    await publisher.untilAcknowledged(publisher.acknowledged.size + 500)
    await (await cluster.spawn(node)).untilReady()
    // Old and new nodes serve side by side.
    await publisher.untilAcknowledged(publisher.acknowledged.size + 500)
    publisher.destroy()
  }
  // Only now may nodes come that the version before knows nothing of.
  const broker = await cluster.spawnBroker('broker')
  await broker.untilReady()
  await publisher.finish(broker.port)
  assertDelivery([publisher], await readAll(broker.port, 'reader', distinctReached(publisher.sent)), { qos: 2 })
  for (const node of cluster.nodes) assert.equal(await cluster.process(node).stop(), 0)
})
