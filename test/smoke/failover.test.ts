// SPDX-License-Identifier: Apache-2.0
// Three real nodes, of which the metadata leader is killed under load.
import { test } from 'node:test'
import { MetaCluster } from '../cluster/meta-cluster.ts'
import { assertDelivery, distinctReached, Publisher, readAll, subscribeAndLeave } from '../cluster/publisher.ts'

test('after kill -9 of the leader, the restarted node delivers every QoS 2 message once and in order', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'] })
  const leader = await cluster.leader()
  const survivor = cluster.process((leader % 3) + 1)
  await subscribeAndLeave(survivor.port, 'reader', 2)
  const publisher = new Publisher('p', { qos: 2, window: 20 })
  await publisher.connect(survivor.port)
  await publisher.untilAcknowledged(200)

  await cluster.process(leader).kill()
  await publisher.untilAcknowledged(publisher.acknowledged.size + 200)
  publisher.destroy()
  await publisher.finish(survivor.port)
  const restarted = await cluster.spawn(leader)
  await restarted.untilReady()

  assertDelivery([publisher], await readAll(restarted.port, 'reader', distinctReached(publisher.sent)), { qos: 2 })
})
