// SPDX-License-Identifier: Apache-2.0
// A rolling upgrade from earlier versions while a client keeps publishing.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'
import { assertDelivery, distinctReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { ROLLING_UPGRADE_FROM } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'

for (const commit of ROLLING_UPGRADE_FROM)
  test(`three nodes on ${commit.slice(0, 8)} are upgraded under QoS 2 load without loss or duplicates`, async (context) => {
    const { executable } = buildReleased(commit)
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
