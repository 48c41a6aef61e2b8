// SPDX-License-Identifier: Apache-2.0
// Order is kept per publisher and topic across QoS levels, although stored and unstored messages take different paths through a node.
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import type { Client } from '../harness/client.ts'
import type { Publish } from '../harness/decode.ts'
import { encodePublish, type Properties, type PublishFields } from '../harness/wire.ts'

const STORAGE_VARIANTS = ['rocksdb', 'segment', 'memory'].flatMap((storage) =>
  ['shared', 'independent'].map((model) => ({ storage, model })),
)
const tables = STORAGE_VARIANTS.map(
  ({ storage, model }) => `[[topic]]\nfilter = "${storage}/${model}/#"\nstorage = "${storage}"\nmodel = "${model}"\n`,
)
const broker = Broker.dedicated(5, [], tables.join('\n'))

/** Covers every pair of consecutive QoS levels, with some retained messages. */
const LEVELS: readonly (readonly [qos: 0 | 1 | 2, retain: boolean])[] = [
  [1, false],
  [0, false],
  [2, false],
  [0, false],
  [0, true],
  [0, false],
  [1, true],
  [0, false],
  [0, false],
  [1, false],
  [1, false],
  [2, true],
  [2, false],
  [1, false],
]

const payloadsOf = (messages: readonly Publish[]): readonly string[] => messages.map(({ payload }) => payload)
const RECEIVE_ONE: Properties = [['receiveMaximum', 1]]

/** Publishes all messages in one write, without waiting for acknowledgements. */
function publishAll(publisher: Client, topic: string, payloads: readonly string[]): void {
  const fields = payloads.map((payload, at): PublishFields => {
    const [qos, retain] = LEVELS[at % LEVELS.length] as (typeof LEVELS)[number]
    return { topic, payload, qos, retain, packetId: publisher.packetId() }
  })
  publisher.send(...fields.map((publish) => encodePublish(publisher.version, publish)))
}

for (const { storage, model } of STORAGE_VARIANTS) {
  suite(`${storage}, ${model}`, { concurrency: true }, () => {
    const name = (): string => `${storage}/${model}/${broker.name()}`
    const sent = Array.from({ length: 5 * LEVELS.length }, (_, at) => String(at))

    test('messages of all QoS levels reach a subscriber in publish order', async () => {
      for (const level of [0, 1, 2]) {
        const topic = name()
        const { client: subscriber } = await broker.persistent()
        await subscriber.subscribe(topic, level)
        publishAll(await broker.client(), topic, sent)
        assert.deepEqual(payloadsOf(await subscriber.receiveUntil(sent.at(-1) as string)), sent, `subscribed at ${level}`)
      }
    })

    test('a subscriber with a full window gets new QoS 0 messages after its backlog', async () => {
      const topic = name()
      const subscriber = await broker.client({ properties: RECEIVE_ONE })
      await subscriber.subscribe(topic, 1)
      const publisher = await broker.client()
      const levels = [1, 1, 0, 1, 0, 0, 1, 0] as const
      for (const [at, qos] of levels.entries()) await publisher.publish(topic, String(at), { qos })
      assert.deepEqual(payloadsOf(await subscriber.receiveUntil('7')), ['0', '1', '2', '3', '4', '5', '6', '7'])
      assert.deepEqual(await subscriber.drain(), [])
    })
  })
}

for (const model of ['shared', 'independent']) {
  test(`a resumed session gets its backlog before new QoS 0 messages: ${model}`, async () => {
    const topic = `segment/${model}/${broker.name()}`
    const { client: before, clientId } = await broker.persistent({ properties: RECEIVE_ONE })
    await before.subscribe(topic, 1)
    const publisher = await broker.client()
    await publisher.publish(topic, 'in flight', { qos: 1 })
    await before.take('publish')
    await before.disconnect()
    // The last two are sent together, so "missed at QoS 0" takes the stored path. An offline session is still not entitled to it.
    await publisher.publish(topic, 'missed', { qos: 1 })
    publisher.send(
      encodePublish(5, { topic, payload: 'missed too', qos: 1, packetId: publisher.packetId() }),
      encodePublish(5, { topic, payload: 'missed at QoS 0' }),
    )
    await publisher.take('puback')
    const { client: after } = await broker.persistent({ clientId, properties: RECEIVE_ONE })
    await publisher.publish(topic, 'now')
    await publisher.publish(topic, 'end', { qos: 1 })
    assert.deepEqual(payloadsOf(await after.receiveUntil('end')), ['in flight', 'missed', 'missed too', 'now', 'end'])
  })
}
