// SPDX-License-Identifier: Apache-2.0
// Will messages (MQTT 5 sections 3.1.2.5, 3.1.3.2, 3.14.4).
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import type { Client } from '../harness/client.ts'
import { propertyOf } from '../harness/decode.ts'
import { type ConnectFields, frame, type Properties, type WillFields } from '../harness/wire.ts'

const broker = Broker.shared(5)

const LONG_SESSION: Properties = [['sessionExpiry', 600]]
const delayed = (seconds: number): Properties => [['willDelay', seconds]]

/** Returns a will topic and a client subscribed to it. */
async function watch(options = 2): Promise<{ topic: string; watcher: Client }> {
  const topic = broker.name('will')
  const watcher = await broker.client()
  await watcher.subscribe(topic, options)
  return { topic, watcher }
}

const withWill = (topic: string, will: Partial<WillFields> = {}, fields: ConnectFields = {}): ConnectFields => ({
  ...fields,
  will: { topic, payload: 'will', qos: 1, ...will },
})

/** The marker uses the same topic and log, so any will that was already due arrives before it. */
async function arrivedBeforeMarker(watcher: Client, topic: string): Promise<readonly string[]> {
  const publisher = await broker.client()
  await publisher.publish(topic, 'marker', { qos: 1 })
  return (await watcher.receiveUntil('marker')).slice(0, -1).map(({ payload }) => payload)
}

for (const qos of [0, 1, 2] as const) {
  test(`MQTT-3.1.2-8 MQTT-3.1.2-14 the will is published when the socket is lost, at QoS ${qos} and not retained`, async () => {
    const { topic, watcher } = await watch()
    const client = await broker.client(withWill(topic, { qos }))
    client.destroy()
    const { packetId, ...message } = await watcher.receive()
    assert.deepEqual(message, { type: 'publish', topic, payload: 'will', qos, dup: false, retain: false, properties: [] })
    assert.equal(packetId > 0, qos > 0)
    const late = await broker.client()
    await late.subscribe(topic)
    assert.deepEqual(await late.drain(), [])
  })
}

test('MQTT-3.1.2-15 a will with will retain is retained', async () => {
  const { topic, watcher } = await watch()
  const client = await broker.client(withWill(topic, { retain: true }))
  client.destroy()
  assert.equal((await watcher.receive()).retain, false)
  const late = await broker.client()
  await late.subscribe(topic, 1)
  const message = await late.receive()
  assert.deepEqual([message.payload, message.retain], ['will', true])
})

test('3.1.2.5 an empty will with will retain removes the retained message', async () => {
  const { topic, watcher } = await watch()
  await watcher.publish(topic, 'kept', { retain: true, qos: 1 })
  assert.equal((await watcher.receive()).payload, 'kept')
  const client = await broker.client(withWill(topic, { retain: true, payload: '' }))
  client.destroy()
  assert.equal((await watcher.receive()).payload, '')
  const late = await broker.client()
  await late.subscribe(topic, 1)
  assert.deepEqual(await arrivedBeforeMarker(late, topic), [])
})

test('MQTT-3.14.4-3 MQTT-3.1.2-10 DISCONNECT with 0x00 discards the will', async () => {
  const { topic, watcher } = await watch()
  for (const reasonCode of [undefined, 0x00]) {
    const client = await broker.client(withWill(topic))
    await client.disconnect(reasonCode)
  }
  assert.deepEqual(await arrivedBeforeMarker(watcher, topic), [])
})

for (const reasonCode of [0x04, 0x80, 0x81, 0x98]) {
  test(`MQTT-3.1.2-8 DISCONNECT with 0x${reasonCode.toString(16)} publishes the will`, async () => {
    const { topic, watcher } = await watch()
    const client = await broker.client(withWill(topic))
    await client.disconnect(reasonCode)
    assert.equal((await watcher.receive()).payload, 'will')
    assert.deepEqual(await arrivedBeforeMarker(watcher, topic), [])
  })
}

test('MQTT-3.1.2-8 a protocol violation publishes the will', async () => {
  const { topic, watcher } = await watch()
  const client = await broker.client(withWill(topic))
  client.send(frame(0x00))
  assert.equal(await client.closeReason(), 0x81)
  assert.equal((await watcher.receive()).payload, 'will')
})

test('MQTT-3.1.3-10 a will keeps its properties, user properties in order', async () => {
  const { topic, watcher } = await watch()
  const properties: Properties = [
    ['userProperty', ['b', '1']],
    ['payloadFormat', 1],
    ['contentType', 'c'],
    ['userProperty', ['a', '2']],
    ['responseTopic', 'r'],
    ['correlationData', Buffer.of(0, 255)],
    ['userProperty', ['b', '3']],
  ]
  const client = await broker.client(withWill(topic, { properties: [['messageExpiry', 100], ...properties] }))
  client.destroy()
  const message = await watcher.receive()
  const remainingExpiry = propertyOf(message, 'messageExpiry') as number
  assert.ok(remainingExpiry >= 90 && remainingExpiry <= 100, `the life of the message begins when it is published: ${remainingExpiry}`)
  assert.deepEqual(
    message.properties.filter(([name]) => name !== 'messageExpiry'),
    properties,
  )
})

test('MQTT-3.1.2-8 a will is published once', async () => {
  const { topic, watcher } = await watch()
  const fields = withWill(topic, {}, { clientId: broker.name('client'), cleanStart: false, properties: LONG_SESSION })
  const client = await broker.client(fields)
  client.destroy()
  assert.equal((await watcher.receive()).payload, 'will')
  const again = await broker.client({ clientId: String(fields.clientId), cleanStart: false, properties: LONG_SESSION })
  again.destroy()
  await broker.client({ clientId: String(fields.clientId), cleanStart: true })
  assert.deepEqual(await arrivedBeforeMarker(watcher, topic), [])
})

test("MQTT-3.1.2-10 a connection without a will does not inherit the previous connection's", async () => {
  const { topic, watcher } = await watch()
  const clientId = broker.name('client')
  const first = await broker.client(withWill(topic, {}, { clientId, cleanStart: false, properties: LONG_SESSION }))
  await first.disconnect()
  const second = await broker.client({ clientId, cleanStart: false, properties: LONG_SESSION })
  second.destroy()
  await broker.client({ clientId, cleanStart: false })
  assert.deepEqual(await arrivedBeforeMarker(watcher, topic), [])
})

test("MQTT-3.1.2-7 a new connection's will replaces the previous one", async () => {
  const { topic, watcher } = await watch()
  const clientId = broker.name('client')
  const first = await broker.client(withWill(topic, { payload: 'first' }, { clientId, cleanStart: false, properties: LONG_SESSION }))
  await first.disconnect()
  const second = await broker.client(withWill(topic, { payload: 'second' }, { clientId, cleanStart: false, properties: LONG_SESSION }))
  second.destroy()
  assert.equal((await watcher.receive()).payload, 'second')
  assert.deepEqual(await arrivedBeforeMarker(watcher, topic), [])
})

suite('takeover', () => {
  test('MQTT-3.1.4-3 MQTT-3.1.2-8 the will of a connection that is taken over is published', async () => {
    const { topic, watcher } = await watch()
    const clientId = broker.name('client')
    const first = await broker.client(withWill(topic, {}, { clientId, cleanStart: false, properties: LONG_SESSION }))
    await broker.client({ clientId, cleanStart: false, properties: LONG_SESSION })
    assert.equal(await first.closeReason(), 0x8e)
    assert.deepEqual(await arrivedBeforeMarker(watcher, topic), ['will'])
  })

  test('MQTT-3.1.3-9 a takeover that resumes the session cancels a delayed will', async () => {
    const { topic, watcher } = await watch()
    const clientId = broker.name('client')
    const first = await broker.client(
      withWill(topic, { properties: delayed(2) }, { clientId, cleanStart: false, properties: LONG_SESSION }),
    )
    await broker.client({ clientId, cleanStart: false, properties: LONG_SESSION })
    assert.equal(await first.closeReason(), 0x8e)
    await broker.secondsPass(3)
    assert.deepEqual(await arrivedBeforeMarker(watcher, topic), [])
  })

  test('Q12 a delayed will is published at once when the new connection begins a new session', async () => {
    const { topic, watcher } = await watch()
    const clientId = broker.name('client')
    const first = await broker.client(
      withWill(topic, { properties: delayed(600) }, { clientId, cleanStart: false, properties: LONG_SESSION }),
    )
    await broker.client({ clientId, cleanStart: true })
    assert.equal(await first.closeReason(), 0x8e)
    assert.deepEqual(await arrivedBeforeMarker(watcher, topic), ['will'])
  })

  test('Q12 a delayed will is published at once on takeover if the session ends with its connection', async () => {
    const { topic, watcher } = await watch()
    const clientId = broker.name('client')
    const first = await broker.client(withWill(topic, { properties: delayed(600) }, { clientId }))
    const { connack } = await broker.connect({ clientId, cleanStart: false })
    assert.equal(connack.sessionPresent, false)
    assert.equal(await first.closeReason(), 0x8e)
    assert.deepEqual(await arrivedBeforeMarker(watcher, topic), ['will'])
  })
})

suite('delay', { concurrency: true }, () => {
  test('MQTT-3.1.2-8 a will waits for its delay, and for no longer', async () => {
    const { topic, watcher } = await watch()
    const client = await broker.client(withWill(topic, { properties: delayed(2) }, { properties: LONG_SESSION }))
    const start = performance.now()
    client.destroy()
    assert.deepEqual(await arrivedBeforeMarker(watcher, topic), [])
    assert.equal((await watcher.receive()).payload, 'will')
    assert.ok(performance.now() - start >= 1900, `it came after ${performance.now() - start} ms`)
  })

  test('MQTT-3.1.2-8 the will is published when the session ends, even before its delay', async () => {
    const { topic, watcher } = await watch()
    const client = await broker.client(withWill(topic, { properties: delayed(600) }, { properties: [['sessionExpiry', 1]] }))
    client.destroy()
    assert.equal((await watcher.receive()).payload, 'will')
  })

  test('MQTT-3.1.2-8 a session without expiry ends with its connection, and so does the delay', async () => {
    const { topic, watcher } = await watch()
    const client = await broker.client(withWill(topic, { properties: delayed(600) }))
    client.destroy()
    assert.equal((await watcher.receive()).payload, 'will')
  })

  test('3.14.2.2.2 DISCONNECT 0x04 that ends the session ends the delay', async () => {
    const { topic, watcher } = await watch()
    const client = await broker.client(withWill(topic, { properties: delayed(600) }, { properties: LONG_SESSION }))
    await client.disconnect(0x04, [['sessionExpiry', 0]])
    assert.equal((await watcher.receive()).payload, 'will')
  })

  test('MQTT-3.1.3-9 reconnecting within the delay cancels the will', async () => {
    const { topic, watcher } = await watch()
    const clientId = broker.name('client')
    const client = await broker.client(
      withWill(topic, { properties: delayed(3) }, { clientId, cleanStart: false, properties: LONG_SESSION }),
    )
    client.destroy()
    await broker.client({ clientId, cleanStart: false, properties: LONG_SESSION })
    await broker.secondsPass(4)
    assert.deepEqual(await arrivedBeforeMarker(watcher, topic), [])
  })

  test('MQTT-3.1.2-8 a client that reconnects with clean start ends the session, and the delay with it', async () => {
    const { topic, watcher } = await watch()
    const clientId = broker.name('client')
    const client = await broker.client(
      withWill(topic, { properties: delayed(600) }, { clientId, cleanStart: false, properties: LONG_SESSION }),
    )
    client.destroy()
    await broker.client({ clientId, cleanStart: true })
    assert.equal((await watcher.receive()).payload, 'will')
  })

  test('MQTT-3.1.2-22 a keep-alive timeout publishes the will', async () => {
    const { topic, watcher } = await watch()
    const client = await broker.client(withWill(topic, {}, { keepAliveSeconds: 1 }))
    assert.equal((await watcher.receive()).payload, 'will')
    assert.equal(await client.closeReason(), 0x8d)
  })

  test('MQTT-4.5.0-1 a will is queued for an offline subscriber', async () => {
    const topic = broker.name('will')
    const offline = await broker.persistent()
    await offline.client.subscribe(topic, 1)
    await offline.client.disconnect()
    const client = await broker.client(withWill(topic, { properties: delayed(1) }, { properties: LONG_SESSION }))
    client.destroy()
    await broker.secondsPass(2)
    const again = await broker.persistent({ clientId: offline.clientId })
    assert.equal((await again.client.receive()).payload, 'will')
  })
})
