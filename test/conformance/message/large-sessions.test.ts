// SPDX-License-Identifier: Apache-2.0
// Sessions with so many subscriptions that they take many event-loop turns to start, end and resume, while others publish (D-577).
// Full tier only: its size is the point.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import type { Client } from '../harness/client.ts'
import { encodePublish, encodeSubscribe, type FilterFields } from '../harness/wire.ts'

const SUBSCRIPTIONS_MAX = 20_000
const broker = Broker.dedicated(5, [`mqtt.subscriptions_max=${SUBSCRIPTIONS_MAX}`], '')

const filtersOf = (root: string, count: number, options: (at: number) => number = () => 1): readonly FilterFields[] =>
  Array.from({ length: count }, (_, at) => ({ filter: at % 2 === 0 ? `${root}/${at}` : `${root}/${at}/#`, options: options(at) }))

/** Publishes sequentially until `work` is done. Resolves with the message count and the result of `work`. */
async function publishingDuring<T>(work: Promise<T>, publish: (count: number) => Promise<unknown>): Promise<readonly [number, T]> {
  let isDone = false
  const result = work.finally(() => {
    isDone = true
  })
  result.catch(() => undefined)
  let count = 0
  while (!isDone) await publish(count++)
  return [count, await result]
}

const payloadsUntil = async (client: Client, last: string): Promise<readonly string[]> =>
  (await client.receiveUntil(last)).map(({ payload }) => payload)

test('one SUBSCRIBE with more filters than a session may have is answered for each, in order, and before any retained message', async () => {
  const root = broker.name()
  const publisher = await broker.client()
  const retained = [0, 4_097, SUBSCRIPTIONS_MAX - 1].map((at) => `${root}/${at}`)
  for (const topic of [...retained, `${root}/${SUBSCRIPTIONS_MAX}`]) await publisher.publish(topic, 'kept', { qos: 1, retain: true })
  const { client } = await broker.persistent()
  const filters = filtersOf(root, SUBSCRIPTIONS_MAX + 100, (at) => at % 3)
  client.send(encodeSubscribe(5, client.packetId(), filters, []))
  const { reasonCodes } = await client.next('suback')
  assert.deepEqual(
    reasonCodes,
    filters.map(({ options }, at) => (at < SUBSCRIPTIONS_MAX ? options : 0x97)),
  )
  const topics: string[] = []
  while (topics.length < retained.length) topics.push((await client.receive()).topic)
  assert.deepEqual(topics.toSorted(), retained.toSorted())
})

test('one UNSUBSCRIBE ends thousands of subscriptions, for the next connection too, and those that stay get their retained messages', async () => {
  const root = broker.name()
  const publisher = await broker.client()
  await publisher.publish(`${root}/9999`, 'kept', { qos: 1, retain: true })
  const { client, clientId } = await broker.persistent()
  const filters = filtersOf(root, 10_000)
  await client.subscribe(filters)
  const names = filters.slice(0, -1).map(({ filter }) => String(filter))
  assert.deepEqual(await client.unsubscribe(...names, `${root}/never`), [...names.map(() => 0), 0x11])
  assert.equal((await client.receive()).payload, 'kept')
  await client.disconnect()
  for (const at of [0, 5_001, 9_998]) await publisher.publish(`${root}/${at}`, 'ended', { qos: 1 })
  await publisher.publish(`${root}/9999`, 'stays', { qos: 1 })
  const back = await broker.persistent({ clientId })
  await publisher.publish(`${root}/9999`, 'last', { qos: 1 })
  assert.deepEqual(await payloadsUntil(back.client, 'last'), ['stays', 'last'])
})

test('messages published while a large session disconnects and resumes arrive once and in order', async () => {
  const root = broker.name()
  const publisher = await broker.client()
  const { client, clientId } = await broker.persistent()
  await client.subscribe(filtersOf(root, SUBSCRIPTIONS_MAX))
  const topics = [0, 9_999, SUBSCRIPTIONS_MAX - 1].map((at) => `${root}/${at}`)
  const returning = client.disconnect().then(() => broker.persistent({ clientId }))
  const [count, back] = await publishingDuring(returning, async (number) => {
    for (const topic of topics) await publisher.publish(topic, String(number), { qos: 1 })
  })
  const got = new Map(topics.map((topic): [string, string[]] => [topic, []]))
  for (let left = count * topics.length; left > 0; left--) {
    const { topic, payload } = await back.client.receive()
    got.get(topic)?.push(payload)
  }
  const sent = Array.from({ length: count }, (_, number) => String(number))
  for (const topic of topics) assert.deepEqual(got.get(topic), sent, topic)
  assert.deepEqual(await back.client.drain(), [])
})

test('[MQTT-3.2.0-1] CONNACK comes first when a session resumes on busy topics with a replay and an automatic subscription', async () => {
  // With an automatic subscription, each CONNECT of a persistent session waits for an extra commit.
  await broker.reload('[[mqtt.auto_subscribe]]\nfilter = "own/%c"\nqos = 1\n')
  const root = broker.name()
  const publisher = await broker.client()
  let { client, clientId } = await broker.persistent()
  await publisher.publish(`own/${clientId}`, 'subscribed', { qos: 1 })
  assert.equal((await client.receive()).payload, 'subscribed')
  await client.subscribe(`${root}/replayed`, 1, [['userProperty', ['replay-from', 'latest']]])
  await client.subscribe(filtersOf(root, 2_000))
  for (let round = 0; round < 10; round++) {
    client.destroy()
    const [, back] = await publishingDuring(broker.persistent({ clientId }), () => {
      publisher.send(encodePublish(5, { topic: `${root}/0`, payload: 'busy', packetId: 0 }))
      return publisher.publish(`${root}/replayed`, 'busy')
    })
    assert.equal(back.connack.sessionPresent, true)
    client = back.client
  }
})
