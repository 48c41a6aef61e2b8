// SPDX-License-Identifier: Apache-2.0
// Clusters whose founders are not all engines store messages, and only engines vote in their logs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { MetaCluster, SPLIT_LAYOUT } from '../meta-cluster.ts'
import { RawClient } from '../raw-client.ts'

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
})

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

const untilLogVoters = (cluster: MetaCluster, engines: readonly [number, ...number[]]): Promise<void> =>
  eventually(async () => {
    const logs = (await cluster.status(engines[0])).filter(({ votesMax }) => votesMax > 0)
    assert.deepEqual([...new Set(logs.map(({ voters }) => voters.join(' ')))], [engines.join(' ')])
  })
