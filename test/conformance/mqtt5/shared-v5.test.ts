// SPDX-License-Identifier: Apache-2.0
// Shared subscriptions: dispatch, and redelivery when a member leaves (MQTT 5 section 4.8.2).
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import { propertyOf } from '../harness/decode.ts'
import { encodeAck, OPTION } from '../harness/wire.ts'
import { member, PERSISTENT, payloads, publishAll } from './shared-members.ts'

const broker = Broker.dedicated(5, ['mqtt.shared_redelivery_after=never'])

suite('names', { concurrency: true }, () => {
  test('MQTT-4.8.2-1 MQTT-4.8.2-2 a name without a group, without a filter, or with a wildcard for a group is refused', async () => {
    const client = await broker.client()
    for (const name of ['$share/x', '$share/', '$share//t', '$share/g/', '$share/+/t', '$share/g/$share/h/t']) {
      assert.deepEqual(await client.subscribe(name, 1), [0x8f], name)
      assert.deepEqual(await client.unsubscribe(name), [0x11], name)
    }
  })

  test('MQTT-4.8.2-2 a refused name leaves the other filters of its packet alone', async () => {
    const client = await broker.client()
    const [a, b] = [broker.name(), broker.name()]
    const codes = await client.subscribe([
      { filter: a, options: 1 },
      { filter: '$share//t', options: 1 },
      { filter: `$share/g/${b}`, options: 2 },
    ])
    assert.deepEqual(codes, [1, 0x8f, 2])
  })

  test('3.2.2.3.13 CONNACK does not deny shared subscriptions', async () => {
    const { connack } = await broker.connect()
    assert.equal(propertyOf(connack, 'sharedAvailable'), undefined)
  })

  test('MQTT-3.8.3-4 no local on a shared subscription is a protocol error', async () => {
    const client = await broker.client()
    await assert.rejects(client.subscribe('$share/g/t', 1 | OPTION.noLocal))
  })
})

suite('dispatch', { concurrency: true }, () => {
  for (const qos of [0, 1, 2]) {
    test(`4.8.2 each message of QoS ${qos} goes to one member, in turn`, async () => {
      const topic = broker.name()
      const members = [
        await member(broker, `$share/g/${topic}`, qos),
        await member(broker, `$share/g/${topic}`, qos),
        await member(broker, `$share/g/${topic}`, qos),
      ]
      const publisher = await broker.client()
      const sent = await publishAll(publisher, topic, 9, qos)
      const got: string[][] = []
      for (const client of members) {
        const mine: string[] = []
        for (let count = 0; count < 3; count++) mine.push((await client.receive()).payload)
        assert.deepEqual(payloads(await client.drain()), [])
        got.push(mine)
      }
      assert.deepEqual(got.flat().toSorted(), sent)
      assert.deepEqual(got[0], [sent[0], sent[3], sent[6]])
    })
  }

  test('4.8.2 groups are independent of each other and of non-shared subscriptions', async () => {
    const topic = broker.name()
    const a = await member(broker, `$share/a/${topic}`, 1)
    const b = await member(broker, `$share/b/${topic}`, 1)
    const both = await member(broker, `$share/b/${topic}/#`, 1)
    const plain = await member(broker, topic, 1)
    await (await broker.client()).publish(topic, 'once', { qos: 1 })
    for (const client of [a, b, both, plain]) {
      assert.equal((await client.receive()).payload, 'once')
      assert.deepEqual(payloads(await client.drain()), [])
    }
  })

  test('4.8.2 a client with both kinds of subscription gets a copy for each', async () => {
    const topic = broker.name()
    const client = await broker.client()
    await client.subscribe(topic, 1)
    await client.subscribe(`$share/g/${topic}`, 1)
    await client.publish(topic, 'twice', { qos: 1 })
    assert.equal((await client.receive()).payload, 'twice')
    assert.equal((await client.receive()).payload, 'twice')
    assert.deepEqual(payloads(await client.drain()), [])
  })

  test('MQTT-4.8.2-3 a member gets messages at most at the QoS that was granted to it', async () => {
    const topic = broker.name()
    const low = await member(broker, `$share/g/${topic}`, 0)
    const high = await member(broker, `$share/g/${topic}`, 2)
    await publishAll(await broker.client(), topic, 2, 1)
    assert.equal((await low.receive()).qos, 0)
    assert.equal((await high.receive()).qos, 1)
  })

  test('4.8.2 retained messages are not sent for a shared subscription, and later ones keep RETAIN only if asked to', async () => {
    const topic = broker.name()
    const publisher = await broker.client()
    await publisher.publish(topic, 'old', { qos: 1, retain: true })
    const client = await member(broker, `$share/g/${topic}`, 1)
    assert.deepEqual(payloads(await client.drain()), [])
    await publisher.publish(topic, 'new', { qos: 1, retain: true })
    assert.equal((await client.receive()).retain, false)
    await client.subscribe(`$share/g/${topic}`, 1 | OPTION.retainAsPublished)
    await publisher.publish(topic, 'newer', { qos: 1, retain: true })
    const { payload, retain } = await client.receive()
    assert.deepEqual([payload, retain], ['newer', true])
  })

  test('MQTT-3.3.4-3 the subscription identifier is that of the member', async () => {
    const topic = broker.name()
    const client = await broker.client()
    await client.subscribe([{ filter: `$share/g/${topic}`, options: 1 }], 0, [['subscriptionIdentifier', 77]])
    await (await broker.client()).publish(topic, 'x', { qos: 1 })
    assert.equal(propertyOf(await client.receive(), 'subscriptionIdentifier'), 77)
  })

  test('4.8.2 wildcards match as in any subscription, $ topics left out', async () => {
    const root = broker.name()
    const client = await member(broker, `$share/g/${root}/+/c`, 1)
    const publisher = await broker.client()
    await publisher.publish(`${root}/b/x`, 'no', { qos: 1 })
    await publisher.publish(`${root}/b/c`, 'yes', { qos: 1 })
    assert.deepEqual(
      (await client.receiveUntil('yes')).map(({ payload }) => payload),
      ['yes'],
    )
  })

  test('4.8.2 a member whose window is full is skipped', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const full = await member(broker, name, 1, [['receiveMaximum', 1]])
    const free = await member(broker, name, 1)
    const sent = await publishAll(await broker.client(), topic, 6)
    const first = await full.take('publish')
    const got: string[] = []
    for (let count = 0; count < 5; count++) got.push((await free.receive()).payload)
    assert.deepEqual([first.payload, ...got].toSorted(), sent)
  })

  test("4.8.2 when every member's window is full, messages wait in the log and are delivered in order", async () => {
    const topic = broker.name()
    const client = await member(broker, `$share/g/${topic}`, 1, [['receiveMaximum', 2]])
    const sent = await publishAll(await broker.client(), topic, 20)
    const got: string[] = []
    for (let count = 0; count < sent.length; count++) got.push((await client.receive()).payload)
    assert.deepEqual(got, sent)
  })
})

suite('redelivery when a member leaves', { concurrency: true }, () => {
  test('4.8.2 QoS 1 messages of a session that ends go to another member, in order and before anything new', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const going = await member(broker, name, 1)
    const publisher = await broker.client()
    const sent = await publishAll(publisher, topic, 5)
    for (const _ of sent) await going.take('publish')
    const staying = await member(broker, name, 1, [['receiveMaximum', 1]])
    going.destroy()
    const got = [await staying.receive()]
    await publisher.publish(topic, 'new', { qos: 1 })
    while (got.at(-1)?.payload !== 'new') got.push(await staying.receive())
    assert.deepEqual(
      got.map(({ payload }) => payload),
      [...sent, 'new'],
    )
    assert.ok(
      got.every(({ dup }) => !dup),
      'they are new to this client',
    )
  })

  test('4.8.2 QoS 1 messages of a persistent session wait for its client', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const { client, clientId } = await broker.connect({ properties: PERSISTENT })
    await client.subscribe(name, 1)
    const other = await member(broker, name, 1)
    await (await broker.client()).publish(topic, 'mine', { qos: 1 })
    const { packetId } = await client.take('publish')
    client.destroy()
    const again = await broker.connect({ clientId, cleanStart: false, properties: PERSISTENT })
    const repeated = await again.client.receive()
    assert.deepEqual([repeated.payload, repeated.packetId, repeated.dup], ['mine', packetId, true])
    assert.deepEqual(payloads(await other.drain()), [])
  })

  test('4.8.2 QoS 1 messages go to another member when their client returns with a clean start', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const { client, clientId } = await broker.connect({ properties: PERSISTENT })
    await client.subscribe(name, 1)
    await (await broker.client()).publish(topic, 'free', { qos: 1 })
    await client.take('publish')
    const other = await member(broker, name, 1)
    client.destroy()
    await broker.connect({ clientId, cleanStart: true })
    assert.equal((await other.receive()).payload, 'free')
  })

  test('MQTT-4.8.2-6 a message that a member refuses is discarded, not given to another', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const refusing = await member(broker, name, 2)
    const publisher = await broker.client()
    await publisher.publish(topic, 'bad', { qos: 1 })
    await publisher.publish(topic, 'worse', { qos: 2 })
    refusing.send(encodeAck('puback', (await refusing.take('publish')).packetId, 0x99))
    refusing.send(encodeAck('pubrec', (await refusing.take('publish')).packetId, 0x83))
    await refusing.drain()
    const other = await member(broker, name, 2)
    refusing.destroy()
    await publisher.publish(topic, 'good', { qos: 1 })
    assert.equal((await other.receive()).payload, 'good')
  })

  test('MQTT-3.10.4-3 in-flight messages are completed after UNSUBSCRIBE, and new ones go to other members', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const leaving = await member(broker, name, 1)
    const publisher = await broker.client()
    await publisher.publish(topic, 'mine', { qos: 1 })
    const { packetId } = await leaving.take('publish')
    const other = await member(broker, name, 1)
    assert.deepEqual(await leaving.unsubscribe(name), [0])
    assert.deepEqual(await leaving.unsubscribe(name), [0x11])
    await publisher.publish(topic, 'yours', { qos: 1 })
    assert.equal((await other.receive()).payload, 'yours')
    leaving.send(encodeAck('puback', packetId))
    await leaving.disconnect()
    assert.deepEqual(payloads(await other.drain()), [])
  })

  test('4.8.2 messages are queued while all persistent members are offline', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const { client, clientId } = await broker.connect({ properties: PERSISTENT })
    await client.subscribe(name, 1)
    await client.disconnect()
    const sent = await publishAll(await broker.client(), topic, 10)
    const again = await broker.connect({ clientId, cleanStart: false, properties: PERSISTENT })
    assert.equal(again.connack.sessionPresent, true)
    const got: string[] = []
    for (const _ of sent) got.push((await again.client.receive()).payload)
    assert.deepEqual(got, sent)
    assert.deepEqual(await again.client.unsubscribe(name), [0])
  })

  test('4.8.2 a group of non-persistent sessions ends with its last member', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    await (await member(broker, name, 1)).disconnect()
    const publisher = await broker.client()
    await publisher.publish(topic, 'missed', { qos: 1 })
    const later = await member(broker, name, 1)
    await publisher.publish(topic, 'seen', { qos: 1 })
    assert.equal((await later.receive()).payload, 'seen')
  })
})
