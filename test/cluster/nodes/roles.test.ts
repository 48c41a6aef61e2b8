// SPDX-License-Identifier: Apache-2.0
// Three nodes store metadata and messages, and broker-only nodes serve the clients.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MetaGroupStatus } from '#contract/client/meta-admin-client'
import { until } from '../eventually.ts'
import { type CommandOutcome, MetaCluster } from '../meta-cluster.ts'
import { assertDelivery, distinctReached, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'

const STORAGE_NODES = ['roles=meta,engine']
/** Messages acknowledged between two events. */
const STEP = 2_000

for (const qos of [1, 2] as const) {
  test(`a broker-only node is killed and another one added under load at QoS ${qos}: nothing acknowledged is lost`, async (context) => {
    const cluster = await MetaCluster.start(context, { settings: STORAGE_NODES })
    const brokers = await Promise.all([cluster.spawnBroker('a'), cluster.spawnBroker('b')])
    await Promise.all(brokers.map((broker) => broker.untilReady()))
    const [first, second] = brokers as [(typeof brokers)[0], (typeof brokers)[0]]
    await subscribeAndLeave(first.port, 'reader', qos)
    const publishers = [1, 2].map((at) => new Publisher(`p${at}`, { qos, window: 50 }))
    const [moving, staying] = publishers as [Publisher, Publisher]
    await moving.connect(first.port)
    await staying.connect(second.port)
    await moving.untilAcknowledged(STEP)
    await first.kill()
    moving.destroy()
    const third = await cluster.spawnBroker('c')
    await third.untilReady()
    await moving.connect(third.port)
    await moving.untilAcknowledged(2 * STEP)
    for (const publisher of publishers) publisher.destroy()
    await moving.finish(second.port)
    await staying.finish(third.port)
    const sent = publishers.reduce((sum, publisher) => sum + publisher.sent, 0)
    const received = await readAll(third.port, 'reader', qos === 2 ? distinctReached(sent) : lastReached(publishers))
    assertDelivery(publishers, received, { qos })
    assert.equal(await second.stop(), 0)
    assert.equal(await third.stop(), 0)
    for (const node of cluster.nodes) assert.equal(await cluster.process(node).stop(), 0)
  })
}

test('a broker-only node fetches from the engines the messages that predate it or have left its cache', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: STORAGE_NODES })
  const first = await cluster.spawnBroker('a')
  await first.untilReady()
  await subscribeAndLeave(first.port, 'reader', 1)
  const publisher = new Publisher('p', { qos: 1, payloadBytes: 20_000 })
  await publisher.connect(first.port)
  // More than the in-memory cache of recent messages holds.
  await publisher.untilAcknowledged(3_000)
  publisher.destroy()
  await publisher.finish(first.port)
  const second = await cluster.spawnBroker('b')
  await second.untilReady()
  const received = await readAll(second.port, 'reader', lastReached([publisher]))
  assertDelivery([publisher], received, { qos: 1 })
})

test("a will message is published once when its client's broker-only node is killed", async (context) => {
  const cluster = await MetaCluster.start(context, { settings: STORAGE_NODES })
  const [first, second] = await Promise.all([cluster.spawnBroker('a'), cluster.spawnBroker('b')])
  await Promise.all([first.untilReady(), second.untilReady()])
  const { client: watcher } = await RawClient.connect(second.port, 'watcher')
  watcher.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'gone/#', qos: 1 }] })
  await watcher.next('suback')
  await RawClient.connect(first.port, 'dying', { will: { topic: 'gone/dying', payload: Buffer.from('x'), qos: 1, retain: false } })
  await first.kill()
  const { payload } = await watcher.next('publish')
  assert.equal(payload.toString(), 'x')
  assert.deepEqual(
    (await watcher.drain()).filter(({ cmd }) => cmd === 'publish'),
    [],
  )
})

test('a fourth engine joins under load and gets its share, and another one is drained and removed: nothing acknowledged is lost', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: STORAGE_NODES })
  const broker = await cluster.spawnBroker('a')
  await broker.untilReady()
  await subscribeAndLeave(broker.port, 'reader', 1)
  const publishers = [1, 2, 3, 4].map((at) => new Publisher(`p${at}`, { qos: 1, window: 50 }))
  for (const publisher of publishers) await publisher.connect(broker.port)
  const fourth = await cluster.spawnJoiner(4, 1, ['roles=engine'])
  done(await cluster.ctl('add', '4', cluster.addressOf(4)))
  await fourth.untilReady()
  const votesOf = async (node: number): Promise<number> => (await logsOf(cluster)).filter(({ voters }) => voters.includes(node)).length
  await until(async () => (await votesOf(4)) >= LOGS / 2, { what: 'node 4 votes in its share of the logs' })
  // While the remaining voters lag, a move promotes the new voter first and demotes the old one later.
  await until(async () => {
    const logs = await logsOf(cluster)
    for (const { group, voters } of logs) assert.ok(voters.length >= 3, `log ${group} never has fewer than three voters`)
    return logs.length === LOGS && logs.every(({ voters }) => voters.length === 3)
  })
  done(await cluster.ctl('drain', '3'))
  assert.equal(await votesOf(3), 0)
  done(await cluster.ctl('wait'))
  done(await cluster.ctl('remove', '3'))
  for (const publisher of publishers) publisher.destroy()
  for (const publisher of publishers) await publisher.finish(broker.port)
  assertDelivery(publishers, await readAll(broker.port, 'reader', lastReached(publishers)), { qos: 1 })
})

/** The number of stripes stored on disk. */
const LOGS = 8

/** The status of the on-disk stripes, as their leaders report it. */
async function logsOf(cluster: MetaCluster): Promise<readonly MetaGroupStatus[]> {
  const all = await Promise.all(cluster.nodes.map((node) => cluster.status(node).catch(() => [])))
  return all.flat().filter(({ votesMax, role }) => votesMax > 0 && role === 'leader')
}

function done({ code, stderr }: CommandOutcome): void {
  assert.equal(code, 0, stderr)
}
