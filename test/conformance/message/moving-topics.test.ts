// SPDX-License-Identifier: Apache-2.0
// Topics whose storage or model is changed while the node runs (SIGHUP): new messages go to another log, old ones stay for subscribers that
// have not read them. Against a real node.
// Full tier only: its size is the point.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import type { Client } from '../harness/client.ts'
import type { Publish } from '../harness/decode.ts'
import { encodePublish, type Properties } from '../harness/wire.ts'

/** The storage settings in the order applied. The last repeats the first. */
const STORAGE_VARIANTS = [
  ['rocksdb', 'shared'],
  ['rocksdb', 'independent'],
  ['segment', 'independent'],
  ['segment', 'shared'],
  ['rocksdb', 'independent'],
  ['rocksdb', 'shared'],
] as const
const EACH = 10

const configOf = (place: number): string => {
  const [storage, model] = STORAGE_VARIANTS[place] as (typeof STORAGE_VARIANTS)[number]
  return `[[topic]]\nfilter = "moving/#"\nstorage = "${storage}"\nmodel = "${model}"\n`
}

const broker = Broker.dedicated(5, [], configOf(0))

const EARLIEST: Properties = [['userProperty', ['replay-from', 'earliest']]]
const textOf = (place: number, at: number): string => `${place}:${at}`
const ALL = STORAGE_VARIANTS.flatMap((_, place) => Array.from({ length: EACH }, (_, at) => textOf(place, at)))

/** Publishes under each storage setting, and switches while the last messages are in flight. */
async function publishWhileMoving(topic: string, qos: 1 | 2): Promise<void> {
  const publisher = await broker.client()
  for (const place of STORAGE_VARIANTS.keys()) {
    if (place > 0) await broker.reload(configOf(place))
    for (let at = 0; at < EACH - 1; at++) assert.equal(await publisher.publish(topic, textOf(place, at), { qos }), 0)
    const packetId = publisher.packetId()
    publisher.send(encodePublish(5, { topic, payload: textOf(place, EACH - 1), qos, packetId }))
    if (place + 1 < STORAGE_VARIANTS.length) await broker.reload(configOf(place + 1))
    if (qos === 1) await publisher.take('puback')
    else {
      await publisher.take('pubrec')
      assert.equal(await publisher.release(packetId), 0)
    }
  }
}

async function receiveAll(client: Client): Promise<readonly Publish[]> {
  const messages: Publish[] = []
  while (messages.length < ALL.length) messages.push(await client.receive())
  assert.deepEqual(await client.drain(), [])
  return messages
}

const assertComplete = (messages: readonly Publish[]): void =>
  assert.deepEqual(
    messages.map(({ payload }) => payload),
    ALL,
  )

for (const qos of [1, 2] as const) {
  test(`D2 a topic that moves from log to log loses and reorders nothing at QoS ${qos}: live, for an offline session, and for a replay`, async () => {
    const topic = `moving/${broker.name()}`
    const live = await broker.client()
    await live.subscribe('moving/+', qos)
    const offline = await broker.persistent()
    await offline.client.subscribe(topic, qos)
    const wide = await broker.persistent()
    await wide.client.subscribe('moving/#', qos)
    await wide.client.disconnect()
    await offline.client.disconnect()
    await publishWhileMoving(topic, qos)
    assertComplete(await receiveAll(live))
    for (const { clientId } of [offline, wide]) {
      const { client } = await broker.persistent({ clientId })
      assertComplete(await receiveAll(client))
      await client.disconnect()
    }
    const replaying = await broker.client()
    await replaying.subscribe(topic, qos, EARLIEST)
    assertComplete(await receiveAll(replaying))
    await broker.reload(configOf(0))
  })
}

test('D10 after a topic has moved, every new subscriber gets its latest retained message', async () => {
  const topic = `moving/${broker.name()}`
  const publisher = await broker.client()
  for (const place of STORAGE_VARIANTS.keys()) {
    await broker.reload(configOf(place))
    await publisher.publish(topic, textOf(place, 0), { qos: 1, retain: true })
    const subscriber = await broker.client()
    await subscriber.subscribe(topic, 1)
    const { payload, retain } = await subscriber.receive()
    assert.deepEqual([payload, retain], [textOf(place, 0), true])
    subscriber.destroy()
  }
  await broker.reload(configOf(0))
})
