// SPDX-License-Identifier: Apache-2.0
// `max_qos` of a [[topic]] table, against a real node.
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../../cluster/admin-call.ts'
import { Broker } from '../harness/broker.ts'
import type { Publish } from '../harness/decode.ts'
import { encodePublish } from '../harness/wire.ts'

const broker = Broker.dedicated(
  5,
  [ADMIN_PASSWORD_SETTING],
  `[[topic]]
filter = "+/zero/exempt"
max_age = "1h"

[[topic]]
filter = "+/zero/#"
max_qos = 0

[[topic]]
filter = "+/one/#"
max_qos = 1
`,
)

const factsOf = (messages: readonly Publish[]): readonly string[] => messages.map(({ payload, qos }) => `${payload} ${qos}`)

/** A QoS 2 subscriber to a filter that no table covers. */
async function watch(base: string) {
  const subscriber = await broker.client()
  assert.deepEqual(await subscriber.subscribe(`${base}/#`, 2), [2])
  return subscriber
}

suite('max_qos of a topic', { concurrency: true }, () => {
  test('the publisher completes its own handshake, and the subscriber gets the capped QoS', async () => {
    const base = broker.name()
    const [subscriber, publisher] = [await watch(base), await broker.client()]
    for (const [level, expected] of [
      ['zero/a', [0, 0, 0]],
      ['one/a', [0, 1, 1]],
      ['zero/exempt', [0, 1, 2]],
    ] as const) {
      for (const qos of [0, 1, 2] as const) assert.equal(await publisher.publish(`${base}/${level}`, `m${qos}`, { qos }), 0)
      assert.deepEqual(
        factsOf(await subscriber.receiveUntil('m2')),
        expected.map((qos, at) => `m${at} ${qos}`),
      )
    }
  })

  test('SUBACK grants the cap only if it holds for every topic of the filter', async () => {
    const client = await broker.client()
    const filters = ['s/zero/a', 's/zero/a/#', '$share/g/s/zero/a', 's/one/#', 's/zero/#', 's/+/a', 's/zero/exempt']
    assert.deepEqual(await client.subscribe(filters.map((filter) => ({ filter, options: 2 }))), [0, 0, 0, 1, 2, 2, 2])
  })

  test('a persistent session that subscribes under a cap of 0 has a backlog once the cap is lifted', async () => {
    const topic = broker.name()
    const publisher = await broker.client()
    const configure = async (settings: object): Promise<void> =>
      assert.equal(
        (await adminCall(broker.server, 'PUT', `/topic-settings/${topic}`, { settings: { filter: topic, ...settings } })).status,
        200,
      )
    await configure({ max_qos: 0 })
    const { client, clientId } = await broker.persistent()
    assert.deepEqual(await client.subscribe(topic, 2), [1])
    await client.disconnect()

    await publisher.publish(topic, 'capped', { qos: 1 })
    await configure({ max_qos: 2 })
    await publisher.publish(topic, 'later', { qos: 1 })

    const { client: resumed } = await broker.persistent({ clientId })
    assert.deepEqual(factsOf(await resumed.receiveUntil('later')), ['later 1'])
  })

  for (const level of ['zero', 'one'])
    test(`a QoS 2 message to '${level}' that is resent after a reconnect is delivered once`, async () => {
      const base = broker.name()
      const topic = `${base}/${level}/a`
      const subscriber = await watch(base)
      const { client: first, clientId } = await broker.persistent()
      first.send(encodePublish(5, { topic, payload: 'once', qos: 2, packetId: 7 }))
      await first.take('pubrec')
      first.destroy()

      const { client: second } = await broker.persistent({ clientId })
      second.send(encodePublish(5, { topic, payload: 'once', qos: 2, packetId: 7, dup: true }))
      await second.take('pubrec')
      assert.equal(await second.release(7), 0)
      second.send(encodePublish(5, { topic, payload: 'next', qos: 2, packetId: 7 }))

      assert.deepEqual(
        (await subscriber.receiveUntil('next')).map(({ payload }) => payload),
        ['once', 'next'],
      )
    })

  test('a cap that is set through the admin API applies to a message published through it', async () => {
    const base = broker.name()
    const subscriber = await watch(base)
    const settings = { filter: `${base}/capped`, max_qos: 0 }
    assert.equal((await adminCall(broker.server, 'PUT', `/topic-settings/${base}`, { settings })).status, 200)
    await adminCall(broker.server, 'POST', '/publish', { topic: settings.filter, payload: 'http', qos: 2 })
    assert.deepEqual(factsOf([await subscriber.receive()]), ['http 0'])
  })

  test('will, delayed and retained messages are capped', async () => {
    const base = broker.name()
    const [subscriber, publisher] = [await watch(base), await broker.client()]
    const dying = await broker.client({ will: { topic: `${base}/zero/will`, payload: 'will', qos: 2 } })
    dying.destroy()
    assert.deepEqual(factsOf([await subscriber.receive()]), ['will 0'])
    await publisher.publish(`$delayed/1/${base}/one/late`, 'late', { qos: 2 })
    assert.deepEqual(factsOf([await subscriber.receive()]), ['late 1'])
    await publisher.publish(`${base}/zero/kept`, 'kept', { qos: 1, retain: true })
    assert.deepEqual(factsOf([await (await watch(base)).receive()]), ['kept 0'])
  })
})
