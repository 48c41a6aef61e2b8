// SPDX-License-Identifier: Apache-2.0
// Availability of topics with different replication factors when one of three nodes is killed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'
import { picture } from '../operator-command.ts'
import { assertDelivery, distinctReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'

const WINDOW = 5
const SOME = 50

test('after a node is killed, a three-replica topic stays available and its single-replica topic waits for it; nothing acknowledged is lost', async (context) => {
  const cluster = await MetaCluster.start(context, {
    settings: ['roles=meta,broker,engine', 'engine.stripes=1'],
    config: '\n[[topic]]\nfilter = "load/one"\nreplicas = 1\n',
  })
  const portOf = (node: number): number => cluster.process(node).port
  await subscribeAndLeave(portOf(1), 'reader', 1)
  const one = new Publisher('one', { qos: 1, window: WINDOW })
  const three = new Publisher('three', { qos: 1, window: WINDOW })
  const publishers = [one, three]
  for (const publisher of publishers) await publisher.connect(portOf(1))
  for (const publisher of publishers) await publisher.untilAcknowledged(SOME)

  const late = (await picture(cluster)).groups.filter(({ votesMax }) => votesMax === 1)
  assert.deepEqual(
    late.map(({ voters, learners }) => [voters.length, learners.length]),
    [[1, 2]],
    'the topics with one replica have a log that one node votes in',
  )
  const [voter = 0] = late[0]?.voters ?? []
  const [other = 0, another = 0] = cluster.nodes.filter((node) => node !== voter)
  for (const publisher of publishers) {
    publisher.destroy()
    await publisher.connect(portOf(other))
    await publisher.untilAcknowledged(publisher.acknowledged.size + SOME)
  }

  await cluster.process(voter).kill()
  await three.untilAcknowledged(three.acknowledged.size + 2 * WINDOW)
  const waiting = one.acknowledged.size
  await three.untilAcknowledged(three.acknowledged.size + SOME)
  assert.equal(one.acknowledged.size, waiting, 'only the node that is down could acknowledge')

  await (await cluster.spawn(voter)).untilReady()
  for (const publisher of publishers) publisher.destroy()
  for (const publisher of publishers) await publisher.finish(portOf(voter))
  const received = await readAll(portOf(another), 'reader', distinctReached(one.sent + three.sent))
  assertDelivery(publishers, received, { qos: 1 })
})
