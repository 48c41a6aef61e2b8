// SPDX-License-Identifier: Apache-2.0
// A rolling upgrade from earlier versions while a client keeps publishing.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { Client } from '../../conformance/harness/client.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { metric, untilMetric } from '../process-figures.ts'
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

test('a broker replaces its replicas by feeds when the last node is upgraded, and its clients stay connected', async (context) => {
  const { executable } = buildReleased(must(ROLLING_UPGRADE_FROM[0], 'there is a release'))
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'], executable })
  const broker = await cluster.spawnBroker('broker')
  await broker.untilReady()
  assert.ok((await metric(broker, 'robustmq_raft_groups')) > 1)
  const [reader, writer] = [await Client.open(broker.port), await Client.open(broker.port)]
  for (const [clientId, client] of Object.entries({ reader, writer })) {
    context.after(() => client.destroy())
    await client.connect({ clientId })
  }
  await reader.subscribe('t/#', 2)
  let sent = 0
  let total = Number.POSITIVE_INFINITY
  const exchange = async (): Promise<void> => {
    for (; sent < total; sent++) {
      assert.equal(await writer.publish(`t/${sent % 9}`, String(sent), { qos: 2 }), 0)
      assert.equal((await reader.receive()).payload, String(sent))
    }
  }
  const upgrade = async (): Promise<void> => {
    for (const node of cluster.nodes) {
      await cluster.process(node).stop()
      await (await cluster.spawn(node)).untilReady()
    }
    await untilMetric(broker, 'robustmq_raft_groups', (groups) => groups === 1)
    total = sent + 100
  }
  await Promise.all([exchange(), upgrade()])
})
