// SPDX-License-Identifier: Apache-2.0
// security.denied_subscribe = "filter" on split roles, while the rules change.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import mqtt from 'mqtt'
import { must } from '#base/assert'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { metric } from '../process-figures.ts'

const denying = (topic: string): string =>
  `[security]\ndenied_subscribe = "filter"\n[[security.acl]]\npermission = "deny"\naction = "subscribe"\ntopics = ["${topic}"]\n`

test('a new deny rule filters existing subscriptions and in-flight messages, and stalls no shared subscription', async (context) => {
  const cluster = await MetaCluster.startLayout(
    context,
    { founders: ['meta'], joiners: ['engine'], brokers: 2 },
    { config: denying('other'), settings: ['engine.stripes=1'] },
  )
  const connect = async (broker: number, clientId: string, acknowledges = true) => {
    const { port } = must(cluster.brokers[broker], 'the broker exists')
    const properties = { sessionExpiryInterval: 600, receiveMaximum: 4 }
    const client = mqtt.connect({ host: '127.0.0.1', port, clientId, protocolVersion: 5, clean: false, reconnectPeriod: 0, properties })
    const topics: string[] = []
    client.handleMessage = ({ topic }, done) => {
      topics.push(topic)
      done(acknowledges ? undefined : new Error('not acknowledged'))
    }
    context.after(() => void client.end(true))
    await new Promise((resolve, reject) => client.on('connect', resolve).on('error', reject))
    return { client, topics }
  }
  const { client: publisher } = await connect(0, 'publisher')
  const publish = (...topics: readonly string[]) => Promise.all(topics.map((topic) => publisher.publishAsync(topic, '', { qos: 1 })))

  for (const [name, filter] of [
    ['plain', 'a/#'],
    ['member', '$share/resent/a/#'],
  ] as const) {
    const { client, topics } = await connect(1, name, false)
    await client.subscribeAsync(filter, { qos: 1 })
    await publish('a/secret')
    await eventually(() => assert.deepEqual(topics, ['a/secret']))
    await client.endAsync(true)
  }
  // One of the two members is remote to the group's dispatcher.
  const [live, ...members] = [await connect(1, 'live'), await connect(0, 'first'), await connect(1, 'second')] as const
  await live.client.subscribeAsync('a/#', { qos: 1 })
  for (const { client } of members) await client.subscribeAsync('$share/g/a/#', { qos: 1 })

  await Promise.all(cluster.brokers.map((broker) => broker.reload(denying('a/secret'))))
  const allowed = Array.from({ length: 20 }, () => 'a/open')
  await publish(...Array.from({ length: 300 }, () => 'a/secret'), ...allowed)
  for (const { topics } of [live, await connect(0, 'plain'), await connect(0, 'member')])
    await eventually(() => assert.deepEqual(topics, allowed))
  await eventually(() =>
    assert.deepEqual(
      members.flatMap(({ topics }) => topics),
      allowed,
    ),
  )
  await eventually(async () => {
    await publish('a/open')
    assert.ok(
      members.every(({ topics }) => topics.length > 0),
      'both members still receive messages',
    )
  })

  const drops = await Promise.all(cluster.brokers.map((broker) => metric(broker, 'robustmq_messages_dropped_total{reason="denied"}')))
  assert.ok(drops.reduce((sum, count) => sum + count) >= 300, String(drops))
  const broker = must(cluster.brokers[0], 'the broker exists')
  await broker.untilWritten('drops a message that the chosen member may not read')
  await publisher.subscribeAsync('$share/late/a/#', { qos: 1 })
  await broker.untilWritten('may read only part of its shared subscription')
})
