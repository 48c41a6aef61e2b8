// SPDX-License-Identifier: Apache-2.0
// A three-node MQTT cluster is killed under load, first node by node and then all at once.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Packet } from 'mqtt-packet'
import { must } from '#base/assert'
import { MetaCluster } from '../meta-cluster.ts'
import { assertDelivery, distinctReached, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'

const ALL_ROLES = 'roles=meta,broker,engine'
const WINDOW = 50
const SUBSCRIPTIONS = 300
/** Total acknowledged messages between two kills. */
const KILL_AFTER = 1_500

for (const { qos, storage } of [
  { qos: 1, storage: 'rocksdb' },
  { qos: 2, storage: 'segment' },
] as const) {
  test(`Q1 each of three nodes, then all at once, are killed under load at QoS ${qos}, type ${storage}: nothing acknowledged is lost`, async (context) => {
    const cluster = await MetaCluster.start(context, { settings: [ALL_ROLES, `engine.default_storage=${storage}`] })
    const portOf = (node: number): number => cluster.process(((node - 1) % 3) + 1).port
    await subscribeAndLeave(portOf(1), 'reader', qos)
    let count = 0
    let target = KILL_AFTER
    let reached = (): void => undefined
    const onAck = (): void => {
      if (++count === target) reached()
    }
    const enough = async (): Promise<void> => {
      target = count + KILL_AFTER
      await new Promise<void>((resolve) => {
        reached = resolve
      })
    }
    const publishers = [1, 2, 3].map((at) => new Publisher(`p${at}`, { qos, window: WINDOW, onAck }))
    for (const [at, publisher] of publishers.entries()) await publisher.connect(portOf(at + 1))
    for (const node of [1, 2, 3]) {
      await enough()
      await cluster.process(node).kill()
      const moved = publishers[node - 1] as Publisher
      moved.destroy()
      // The client resumes its session on the next node.
      await moved.connect(portOf(node + 1))
      await enough()
      await (await cluster.spawn(node)).untilReady()
      moved.destroy()
      await moved.connect(portOf(node))
    }
    await enough()
    await Promise.all(cluster.nodes.map((node) => cluster.process(node).kill()))
    for (const publisher of publishers) publisher.destroy()
    const started = await Promise.all(cluster.nodes.map((node) => cluster.spawn(node)))
    await Promise.all(started.map((process) => process.untilReady()))
    for (const [at, publisher] of publishers.entries()) await publisher.finish(portOf(at + 2))
    const sent = publishers.reduce((sum, publisher) => sum + publisher.sent, 0)
    const received = await readAll(portOf(3), 'reader', qos === 2 ? distinctReached(sent) : lastReached(publishers))
    assertDelivery(publishers, received, { qos })
    for (const node of cluster.nodes) assert.equal(await cluster.process(node).stop(), 0)
  })
}

test('Q16 a message published on one node right after another sent SUBACK is delivered, even during leader changes', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: [ALL_ROLES] })
  const clients = await Promise.all(
    cluster.nodes.map(async (node) => (await RawClient.connect(cluster.process(node).port, `client-${node}`)).client),
  )
  // Shows the reason if a connection is closed.
  context.after(() => {
    for (const node of cluster.nodes)
      for (const line of cluster.process(node).stderr.match(/.*closing a connection.*/g) ?? []) context.diagnostic(line)
  })
  let isOver = false
  const moving = moveLeaders(cluster, () => isOver)
  const missing: string[] = []
  for (let round = 0; round < SUBSCRIPTIONS; round++) {
    const subscriber = must(clients[round % 3], 'there are three')
    const publisher = must(clients[(round + 1 + (round % 2)) % 3], 'there are three')
    const topic = `round/${round}/x`
    const qos = ((round >> 1) % 2) as 0 | 1
    const messageId = 1 + (round % 60_000)
    subscriber.send({ cmd: 'subscribe', messageId, subscriptions: [{ topic: round % 5 < 2 ? `round/${round}/+` : topic, qos: 1 }] })
    await subscriber.next('suback')
    publisher.send({
      cmd: 'publish',
      topic,
      payload: String(round),
      qos,
      dup: false,
      retain: false,
      ...(qos === 1 && { messageId }),
    } as Packet)
    if (qos === 1) await publisher.next('puback')
    const { payload, messageId: id } = await subscriber.next('publish')
    if (String(payload) !== String(round)) missing.push(`${round} at QoS ${qos}, but ${payload}`)
    if (id !== undefined && qos === 1) subscriber.send({ cmd: 'puback', messageId: id })
  }
  isOver = true
  await moving
  assert.deepEqual(missing, [])
  for (const client of clients) client.destroy()
})

/** Transfers the leadership of all groups to each node in turn. */
async function moveLeaders(cluster: MetaCluster, isOver: () => boolean): Promise<void> {
  for (let round = 0; !isOver(); round++) {
    const { stderr, code } = await cluster.ctl('transfer', String(1 + (round % 3)))
    assert.ok(code === 0 || /leader/.test(stderr), stderr)
  }
}
