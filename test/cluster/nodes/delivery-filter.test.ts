// SPDX-License-Identifier: Apache-2.0
// security.denied_subscribe = "filter" on split roles, while the rules change.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import mqtt from 'mqtt'
import { must } from '#base/assert'
import { Client } from '../../conformance/harness/client.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'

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

  await Promise.all(cluster.brokers.map((broker) => broker.reload(denying('other'))))
  await eventually(() => assert.equal(members.flatMap(({ topics }) => topics).filter((topic) => topic === 'a/secret').length, 300))
})

test('a shared subscription dispatches a message to a member that may read it, on any node', async (context) => {
  const config = `${denying('a/secret')}client_ids = ["denied-0", "denied-1"]\n`
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'], brokers: 2 }, { config })
  const connect = async (broker: number, clientId: string): Promise<Client> => {
    const client = await Client.open(must(cluster.brokers[broker], 'the broker exists').port)
    await client.connect({ clientId })
    return client
  }
  const publisher = await connect(0, 'publisher')
  const denied = [await connect(0, 'denied-0'), await connect(1, 'denied-1')]
  const payloads = Array.from({ length: 12 }, (_, at) => String(at))
  const publishAll = async (topic: string, qos: number): Promise<void> => {
    for (const payload of payloads) await publisher.publish(topic, payload, { qos })
  }
  const receiveAll = async (member: Client): Promise<void> => {
    const received: string[] = []
    while (received.length < payloads.length) received.push((await member.receive()).payload)
    assert.deepEqual(received.sort(), payloads.toSorted())
  }
  for (const [qos, granted] of [
    [0, 0],
    [1, 0],
    [1, 1],
    [2, 2],
  ] as const)
    await context.test(`at QoS ${qos}, past members with QoS ${granted}`, async () => {
      const filter = `$share/g${qos}${granted}/a/#`
      for (const member of denied) await member.subscribe(filter, granted)
      const allowed = await connect(1, 'allowed')
      await allowed.subscribe(filter, qos)
      await publishAll('a/secret', qos)
      await receiveAll(allowed)
      await allowed.disconnect()
      if (granted > 0) {
        await publishAll('a/secret', qos)
        const late = await connect(0, 'late')
        await late.subscribe(filter, qos)
        await receiveAll(late)
        await late.disconnect()
      }
      for (const member of denied) {
        assert.deepEqual(await member.drain(), [])
        await member.unsubscribe(filter)
      }
    })
})
