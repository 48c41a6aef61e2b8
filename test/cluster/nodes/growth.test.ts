// SPDX-License-Identifier: Apache-2.0
// A standalone node grows into a three-node cluster under load and is then killed. A fourth, non-voting node serves clients until it is
// removed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IDisconnectPacket, IPublishPacket } from 'mqtt-packet'
import { MetaCluster } from '../meta-cluster.ts'
import { done, picture } from '../operator-command.ts'
import { assertDelivery, distinctReached, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { type ConnectOptions, RawClient } from '../raw-client.ts'
import { storedStates, topicTables } from '../released/stored-states.ts'

const ALL_ROLES = 'roles=meta,broker,engine'
/** Small, because these tests check stored data rather than throughput. */
const WINDOW = 5
const BETWEEN_STEPS = 100
const PERSISTENT: ConnectOptions = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 600 } }

test('a standalone node grows to three under load without a two-voter phase, and killing it then loses nothing', {
  timeout: 600_000,
}, async (context) => {
  const cluster = await MetaCluster.start(context, {
    nodes: 1,
    isAlone: true,
    settings: [ALL_ROLES, 'engine.segment_bytes=1MiB'],
    config: topicTables(),
  })
  const portOf = (node: number): number => cluster.process(node).port
  const states = storedStates()
  for (const state of states) await state.write(portOf(1))
  await subscribeAndLeave(portOf(1), 'reader of load', 2)
  const publishers = [new Publisher('p1', { qos: 1, window: WINDOW }), new Publisher('p2', { qos: 2, window: WINDOW })]
  const progress = async (): Promise<void> => {
    for (const publisher of publishers) await publisher.untilAcknowledged(publisher.acknowledged.size + BETWEEN_STEPS)
  }
  for (const publisher of publishers) await publisher.connect(portOf(1))
  await progress()

  await cluster.process(1).stop()
  await (await cluster.spawn(1)).untilReady()
  for (const publisher of publishers) {
    publisher.destroy()
    await publisher.connect(portOf(1))
  }
  const joiners = [await cluster.spawnJoiner(2, 1), await cluster.spawnJoiner(3, 1)]
  await progress()
  await done(cluster.ctl('add', '2', cluster.addressOf(2)))
  await progress()
  assert.match(await done(cluster.ctl('add', '3', cluster.addressOf(3))), /robustmq ctl cluster promote 2 3/)
  await progress()
  await done(cluster.ctl('promote', '2', '3', '--timeout', '120s'))
  for (const joiner of joiners) await joiner.untilReady()
  for (const { voters, learners } of (await picture(cluster)).groups) assert.deepEqual([voters, learners], [[1, 2, 3], []])
  // Clients have noticed nothing since the restart.
  await progress()

  await cluster.process(1).kill()
  for (const publisher of publishers) publisher.destroy()
  for (const publisher of publishers) await publisher.finish(portOf(2))
  const sent = publishers.reduce((sum, publisher) => sum + publisher.sent, 0)
  const received = await readAll(portOf(3), 'reader of load', distinctReached(sent))
  for (const [at, qos] of ([1, 2] as const).entries())
    assertDelivery(
      publishers.slice(at, at + 1),
      received.filter(({ topic }) => topic === `load/p${qos}`),
      { qos },
    )
  for (const [at, state] of states.entries()) await context.test(state.what, () => state.read(portOf(2 + (at % 2))))
})

test('a non-voting fourth node serves clients, and on removal redirects them to nodes where their sessions resume', {
  timeout: 600_000,
}, async (context) => {
  const cluster = await MetaCluster.start(context, { settings: [ALL_ROLES, 'engine.stripes=2'] })
  const portOf = (node: number): number => cluster.process(node).port
  await subscribeAndLeave(portOf(1), 'reader of load', 1)
  const joiner = await cluster.spawnJoiner(4, 1)
  assert.match(await done(cluster.ctl('add', '4', cluster.addressOf(4))), /works as a learner/)
  await joiner.untilReady()
  for (const { group, voters, learners } of (await picture(cluster)).groups)
    assert.deepEqual([voters, learners], [[1, 2, 3], group === 1 ? [4] : []])

  const publisher = new Publisher('p1', { qos: 1, window: WINDOW })
  await publisher.connect(portOf(4))
  await publisher.untilAcknowledged(BETWEEN_STEPS)
  const { client: guest } = await RawClient.connect(portOf(4), 'guest', PERSISTENT)
  guest.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'news', qos: 1 }] })
  await guest.next('suback')
  // The client also receives messages published on other nodes.
  const { client: writer } = await RawClient.connect(portOf(2), 'writer')
  writer.send({ cmd: 'publish', topic: 'news', payload: 'before', qos: 1, messageId: 1, dup: false, retain: false })
  const { payload, messageId = 0 } = (await guest.next('publish')) as IPublishPacket
  assert.equal(payload.toString(), 'before')
  guest.send({ cmd: 'puback', messageId })

  await done(cluster.ctl('remove', '4'))
  const { reasonCode } = (await guest.next('disconnect')) as IDisconnectPacket
  assert.ok(reasonCode === 0x9c || reasonCode === 0x8b, `reason ${reasonCode}`)
  await publisher.untilClosed()
  assert.equal(await joiner.exited, 1)
  assert.match(joiner.stderr, /node 4 was removed from the cluster/)

  writer.send({ cmd: 'publish', topic: 'news', payload: 'after', qos: 1, messageId: 2, dup: false, retain: false })
  const { client: moved, connack } = await RawClient.connectPatiently(portOf(3), 'guest', PERSISTENT)
  assert.equal(connack.sessionPresent, true)
  assert.equal(((await moved.next('publish')) as IPublishPacket).payload.toString(), 'after')
  await publisher.finish(portOf(2))
  assertDelivery([publisher], await readAll(portOf(3), 'reader of load', lastReached([publisher])), { qos: 1 })
})
