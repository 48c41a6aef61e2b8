// SPDX-License-Identifier: Apache-2.0
// Clients that do not wait for CONNACK (MQTT 5 section 3.1.4), such as sensors, scripts and `nc`. Many close before their session is open.
// Their packets, including DISCONNECT, must still be processed in order. Passwords make the logins slow here.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import type { Client } from '../harness/client.ts'
import { encodeAck, encodeConnect, encodeDisconnect, encodePublish, encodeSubscribe, type Version } from '../harness/wire.ts'

const broker = Broker.dedicated(5, [], '[[security.users]]\nuser_name = "ann"\npassword = "wonderland"\n')
const LOGIN = { userName: 'ann', password: 'wonderland' } as const

/** Receives the expected number of messages on a topic, plus any others that the departed client produced. */
async function heard(topic: string, clientId: string, count: number, send: () => Promise<void>): Promise<readonly string[]> {
  const [watcher, publisher] = [await broker.client(LOGIN), await broker.client(LOGIN)]
  await watcher.subscribe(topic, 2)
  await send()
  const payloads: string[] = []
  while (payloads.length < count) payloads.push(String((await watcher.receive()).payload))
  // Once its client id has been taken over, the old connection can publish nothing more.
  await (await broker.client({ ...LOGIN, clientId })).disconnect()
  await publisher.publish(topic, 'end', { qos: 1 })
  return [...payloads, ...(await watcher.receiveUntil('end')).map(({ payload }) => String(payload))]
}

/** Sends all packets in one write and closes. */
async function drop(version: Version, ...packets: readonly Buffer[]): Promise<void> {
  const client = await broker.open(version)
  client.send(...packets)
  client.destroy()
}

for (const version of [4, 5] as const) {
  for (const qos of [0, 1, 2] as const) {
    test(`3.1.4 a client of version ${version} connects, publishes at QoS ${qos}, sends DISCONNECT and closes: no reading is lost, no will published`, async () => {
      const [topic, clientId] = [broker.name(), broker.name('client')]
      const connect = encodeConnect({ ...LOGIN, version, clientId, will: { topic, payload: 'will' } })
      const readings = ['1', '2', '3'].map((payload, at) => encodePublish(version, { topic, payload, qos, packetId: at + 1 }))
      const all = await heard(topic, clientId, 3, () => drop(version, connect, ...readings, encodeDisconnect()))
      assert.deepEqual(all, ['1', '2', '3', 'end'])
    })
  }
}

test('3.1.4 a client that closes without DISCONNECT has its will published after its messages', async () => {
  const [topic, clientId] = [broker.name(), broker.name('client')]
  const connect = encodeConnect({ ...LOGIN, clientId, will: { topic, payload: 'will' } })
  const all = await heard(topic, clientId, 2, () => drop(5, connect, encodePublish(5, { topic, payload: 'reading' })))
  assert.deepEqual(all, ['reading', 'will', 'end'])
})

test('3.1.4 rapid successive connections of one client id all have their messages delivered', async () => {
  const [topic, clientId] = [broker.name(), broker.name('client')]
  const payloads = Array.from({ length: 8 }, (_, at) => String(at))
  const connect = encodeConnect({ ...LOGIN, version: 4, clientId })
  const all = await heard(topic, clientId, payloads.length, async () => {
    for (const payload of payloads) await drop(4, connect, encodePublish(4, { topic, payload }), encodeDisconnect())
  })
  assert.deepEqual([...all].sort(), [...payloads, 'end'])
})

test('D-576 a PUBLISH queued behind a SUBSCRIBE is delivered even if its client reconnects immediately', async () => {
  const [topic, clientId] = [broker.name(), broker.name('client')]
  const payloads = Array.from({ length: 8 }, (_, at) => String(at))
  const connect = encodeConnect({ ...LOGIN, version: 4, clientId, cleanStart: false, will: { topic, payload: 'will' } })
  const subscribe = encodeSubscribe(4, 1, [{ filter: broker.name(), options: 1 }])
  const all = await heard(topic, clientId, payloads.length, async () => {
    for (const payload of payloads) await drop(4, connect, subscribe, encodePublish(4, { topic, payload }), encodeDisconnect())
  })
  assert.deepEqual([...all].sort(), [...payloads, 'end'])
})

test('3.8.4 a persistent session keeps subscriptions whose SUBACK the client did not wait for', async () => {
  const topic = broker.name()
  const clientId = broker.name('client')
  await (await broker.client(LOGIN)).publish(topic, 'retained', { qos: 1, retain: true })
  const subscribes = ['a', topic].map((filter, at) => encodeSubscribe(4, at + 1, [{ filter, options: 1 }]))
  const connect = encodeConnect({ ...LOGIN, version: 4, clientId, cleanStart: false })
  const watcher = await broker.client(LOGIN)
  await watcher.subscribe(`${topic}/here`)
  await drop(4, connect, ...subscribes, encodePublish(4, { topic: `${topic}/here` }), encodeDisconnect())
  await watcher.receive()
  const later = async (): Promise<Client> => {
    const { client: back, connack } = await broker.connect({ ...LOGIN, version: 4, clientId, cleanStart: false })
    assert.equal(connack.sessionPresent, true)
    return back
  }
  assert.equal((await (await later()).receive()).payload, 'retained')
  await (await broker.client(LOGIN)).publish(topic, 'live', { qos: 1 })
  assert.equal((await (await later()).receiveUntil('live')).at(-1)?.payload, 'live')
})

test('3.1.4 a client that half-closes, as nc does, receives all responses', async () => {
  const topic = broker.name()
  const client = await broker.open()
  client.send(
    encodeConnect({ ...LOGIN, clientId: broker.name('client') }),
    encodeSubscribe(5, 1, [{ filter: topic, options: 0 }]),
    encodePublish(5, { topic, payload: 'x', qos: 1, packetId: 2 }),
    encodePublish(5, { topic, payload: 'x', qos: 2, packetId: 3 }),
    encodeAck('pubrel', 3),
  )
  client.finish()
  const types = (await client.untilClosed()).map(({ type }) => type)
  for (const type of ['connack', 'suback', 'puback', 'pubrec'] as const) assert.ok(types.includes(type), `${type} is missing: ${types}`)
})
