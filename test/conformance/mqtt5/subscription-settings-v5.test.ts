// SPDX-License-Identifier: Apache-2.0
// The settings of shared and exclusive subscriptions (MQTT 5 section 4.8.2).
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import { encodeAck } from '../harness/wire.ts'
import { member, PERSISTENT, payloads, publishAll } from './shared-members.ts'

suite('settings', { concurrency: true }, () => {
  const broker = Broker.dedicated(5, ['mqtt.shared_redelivery_after=1s', 'mqtt.shared_policy=sticky', 'mqtt.exclusive_available=false'])

  test('mqtt.shared_policy decides which member is tried first', async () => {
    const topic = broker.name()
    const members = [await member(broker, `$share/g/${topic}`, 1), await member(broker, `$share/g/${topic}`, 1)] as const
    const sent = await publishAll(await broker.client(), topic, 4)
    for (const payload of sent) assert.equal((await members[0].receive()).payload, payload)
    assert.deepEqual(payloads(await members[1].drain()), [])
    members[0].destroy()
    await publishAll(await broker.client(), topic, 2)
    for (const payload of ['m0', 'm1']) assert.equal((await members[1].receive()).payload, payload)
  })

  // shared-v5.test.ts checks that the messages wait until then, without racing the reconnect against a timer.
  test('mqtt.shared_redelivery_after: QoS 1 messages of a client that stays offline go to others after that time', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const { client, clientId } = await broker.connect({ properties: PERSISTENT })
    await client.subscribe(name, 1)
    const other = await member(broker, name, 1)
    await (await broker.client()).publish(topic, 'waits', { qos: 1 })
    await client.take('publish')
    client.destroy()
    assert.equal((await other.receive()).payload, 'waits')
    const late = await broker.connect({ clientId, cleanStart: false, properties: PERSISTENT })
    assert.deepEqual(payloads(await late.client.drain()), [])
  })

  test('mqtt.exclusive_available = false: an exclusive subscription is answered with 0x8F', async () => {
    assert.deepEqual(await (await broker.client()).subscribe('$exclusive/t', 1), [0x8f])
  })
})

suite('redelivery without a delay', { concurrency: true }, () => {
  const broker = Broker.dedicated(5, ['mqtt.shared_redelivery_after=0s'])

  test('4.8.2 QoS 1 messages go to another member immediately if the redelivery delay is 0', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const { client, clientId } = await broker.connect({ properties: PERSISTENT })
    await client.subscribe(name, 1)
    await (await broker.client()).publish(topic, 'moves', { qos: 1 })
    await client.take('publish')
    const other = await member(broker, name, 1)
    client.destroy()
    assert.equal((await other.receive()).payload, 'moves')
    const again = await broker.connect({ clientId, cleanStart: false, properties: PERSISTENT })
    assert.deepEqual(payloads(await again.client.drain()), [])
  })

  test('MQTT-4.8.2-4 an in-flight QoS 2 message is completed with its original client, even across connections', async () => {
    const topic = broker.name()
    const name = `$share/g/${topic}`
    const { client, clientId } = await broker.connect({ properties: PERSISTENT })
    await client.subscribe(name, 2)
    const publisher = await broker.client()
    await publishAll(publisher, topic, 2, 2)
    const [first, second] = [await client.take('publish'), await client.take('publish')]
    client.send(encodeAck('pubrec', first.packetId))
    await client.take('pubrel')
    const other = await member(broker, name, 2)
    client.destroy()
    await publisher.publish(topic, 'other', { qos: 2 })
    assert.equal((await other.receive()).payload, 'other')
    const again = await broker.connect({ clientId, cleanStart: false, properties: PERSISTENT })
    assert.equal((await again.client.next('pubrel')).packetId, first.packetId)
    const repeated = await again.client.next('publish')
    assert.deepEqual([repeated.payload, repeated.packetId, repeated.dup], ['m1', second.packetId, true])
    again.client.send(encodeAck('pubcomp', first.packetId))
    await again.client.acknowledge(repeated)
    assert.deepEqual(payloads(await other.drain()), [])
  })

  for (const expiry of [0, 600]) {
    test(`MQTT-4.8.2-5 an in-flight QoS 2 message is not reassigned when its session ends (expiry ${expiry})`, async () => {
      const topic = broker.name()
      const name = `$share/g/${topic}`
      const { client, clientId } = await broker.connect({ properties: [['sessionExpiry', expiry]] })
      await client.subscribe(name, 2)
      const publisher = await broker.client()
      await publisher.publish(topic, 'lost', { qos: 2 })
      await client.take('publish')
      const other = await member(broker, name, 2)
      client.destroy()
      await broker.connect({ clientId, cleanStart: true })
      await publisher.publish(topic, 'next', { qos: 2 })
      assert.equal((await other.receive()).payload, 'next')
      assert.deepEqual(payloads(await other.drain()), [])
    })
  }
})
