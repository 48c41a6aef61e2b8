// SPDX-License-Identifier: Apache-2.0
// Graceful restart of a cluster node: it redirects its clients and transfers its leaderships first.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'
import { assertDelivery, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'

const SETTINGS = ['roles=meta,broker,engine', 'mqtt.server_reference=mqtt.example:1883']

test('a rolling restart under load redirects clients to other nodes and loses nothing', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: SETTINGS })
  await subscribeAndLeave(cluster.process(1).port, 'reader', 1)
  const publisher = new Publisher('p', { qos: 1, window: 50 })
  for (const node of cluster.nodes) {
    const other = cluster.process((node % 3) + 1)
    await publisher.connect(other.port)
    const { client } = await RawClient.connectPatiently(cluster.process(node).port, 'guest', { protocolVersion: 5 })
    const stopped = cluster.process(node).stop()
    const { reasonCode, properties } = await client.next('disconnect')
    assert.equal(reasonCode, 0x9c)
    assert.equal(properties?.serverReference, 'mqtt.example:1883')
    assert.equal(await stopped, 0)
    await publisher.untilAcknowledged(publisher.acknowledged.size + 500)
    await (await cluster.spawn(node)).untilReady()
    const { code, stdout, stderr } = await cluster.ctl('wait')
    assert.equal(code, 0, stderr)
    assert.match(stdout, /all replicas of \d+ groups have caught up/)
    publisher.destroy()
  }
  await publisher.finish(cluster.process(1).port)
  assertDelivery([publisher], await readAll(cluster.process(2).port, 'reader', lastReached([publisher])), { qos: 1 })
})
