// SPDX-License-Identifier: Apache-2.0
// Limits on message expiry, offline backlogs (Q20) and retained messages, against a real node.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../cluster/eventually.ts'
import { metric } from '../../cluster/process-figures.ts'
import { Broker } from '../harness/broker.ts'
import type { Client } from '../harness/client.ts'
import { type Publish, propertyOf } from '../harness/decode.ts'

const CONFIG = `
[mqtt]
retained_max_messages = 3
retained_max_payload = "16B"

[mqtt_offline_message]
max_messages = 5

[[topic]]
filter = "brief/#"
message_expiry = "100s"

[[topic]]
filter = "few/+"
max_messages = 2
`
const broker = Broker.dedicated(5, [], CONFIG)

const payloadsOf = (messages: readonly Publish[]): readonly string[] => messages.map(({ payload }) => payload)
const dropped = (reason: string): Promise<number> => metric(broker.server, `robustmq_messages_dropped_total{reason="${reason}"}`)

/** Publishes while a persistent subscriber is offline. */
async function whileOffline(filter: string, publish: (publisher: Client) => Promise<void>): Promise<Client> {
  const { client, clientId } = await broker.persistent()
  await client.subscribe(filter, 1)
  await client.disconnect()
  await publish(await broker.client())
  return (await broker.persistent({ clientId })).client
}

/** Waits until the node counts this many retained messages. In a cluster, its count lags behind the leader's. */
async function untilRetained(count: number): Promise<void> {
  const watcher = await broker.client()
  await until(async () => {
    await watcher.subscribe('$SYS/broker/retained messages/count')
    return (await watcher.receive()).payload === String(count)
  })
}

test('message_expiry is the default and maximum Message Expiry Interval', async () => {
  const subscriber = await broker.client()
  await subscriber.subscribe('brief/#', 1)
  const publisher = await broker.client()
  const lifetimeOf = async (messageExpiry: number | undefined): Promise<number> => {
    await publisher.publish('brief/t', 'x', { qos: 1, properties: messageExpiry === undefined ? [] : [['messageExpiry', messageExpiry]] })
    // Rounded up to tens: on a busy machine a second or two pass on the way.
    return Math.ceil((propertyOf(await subscriber.receive(), 'messageExpiry') as number) / 10) * 10
  }
  assert.deepEqual([await lifetimeOf(undefined), await lifetimeOf(5000), await lifetimeOf(10)], [100, 100, 10])
})

test('Q20 a reconnecting client gets the newest messages, and the dropped ones are counted', async () => {
  const topic = broker.name()
  const before = await dropped('offline_count')
  const back = await whileOffline(topic, async (publisher) => {
    for (let at = 0; at < 12; at++) await publisher.publish(topic, String(at), { qos: 1 })
  })
  assert.deepEqual(payloadsOf(await back.receiveUntil('11')), ['7', '8', '9', '10', '11'])
  assert.equal((await dropped('offline_count')) - before, 7)
})

test('Q20 a per-topic limit applies separately to each topic that its filter matches', async () => {
  const back = await whileOffline('few/#', async (publisher) => {
    for (const payload of ['1', '2', '3']) for (const topic of ['few/a', 'few/b']) await publisher.publish(topic, payload, { qos: 1 })
  })
  const messages: string[] = []
  for (let left = 4; left > 0; left--) {
    const { topic, payload } = await back.receive()
    messages.push(`${topic}=${payload}`)
  }
  assert.deepEqual(messages.sort(), ['few/a=2', 'few/a=3', 'few/b=2', 'few/b=3'])
  assert.deepEqual(await back.drain(), [])
})

test('Q20 backlog limits apply only to offline sessions, so a connected client gets everything', async () => {
  const topic = broker.name()
  const { client } = await broker.persistent()
  await client.subscribe(topic, 1)
  const publisher = await broker.client()
  for (let at = 0; at < 12; at++) await publisher.publish(topic, String(at), { qos: 1 })
  assert.equal((await client.receiveUntil('11')).length, 12)
})

test('at the retained quota, new topics are refused with 0x97, and existing ones can be replaced or removed', async () => {
  const publisher = await broker.client()
  const retain = (topic: string, payload: string, qos: 0 | 1 | 2 = 1) => publisher.publish(topic, payload, { qos, retain: true })
  const base = broker.name()
  const subscriber = await broker.client()
  await subscriber.subscribe(`${base}/#`)
  for (const topic of ['a', 'b']) assert.equal(await retain(`${base}/${topic}`, 'x'), 0)
  // A broker without metadata counts a message as in flight until it has refreshed its totals, which may already include it.
  await until(async () => (await retain(`${base}/c`, 'x')) === 0)
  await untilRetained(3)
  assert.equal(await retain(`${base}/d`, 'refused'), 0x97)
  assert.equal(await retain(`${base}/d`, 'refused', 2), 0x97)
  assert.equal(await retain(`${base}/a`, 'replaced'), 0)
  await retain(`${base}/d`, 'delivered', 0)
  assert.deepEqual(payloadsOf(await subscriber.receiveUntil('delivered')), ['x', 'x', 'x', 'replaced', 'delivered'])
  assert.equal(await retain(`${base}/e`, 'larger than sixteen bytes'), 0x97)
  assert.equal(await retain(`${base}/a`, 'larger than sixteen bytes'), 0x97)

  const version3 = await broker.client({ version: 4 })
  await assert.rejects(version3.publish(`${base}/e`, 'refused', { qos: 1, retain: true }), /was closed/)

  const late = await broker.client()
  await late.subscribe(`${base}/#`)
  assert.deepEqual(payloadsOf([await late.receive(), await late.receive(), await late.receive()]), ['replaced', 'x', 'x'])
  assert.deepEqual(await late.drain(), [])

  for (const topic of ['a', 'b', 'c']) assert.equal(await retain(`${base}/${topic}`, ''), 0)
  await untilRetained(0)
  assert.equal(await retain(`${base}/d`, 'room'), 0)
  assert.equal(await retain(`${base}/d`, ''), 0)
})
