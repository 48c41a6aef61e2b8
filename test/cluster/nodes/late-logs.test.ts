// SPDX-License-Identifier: Apache-2.0
// Per-topic logs that are created between crashes while their subscribers are offline (D2, D5), and in-memory logs, which start empty after
// every restart.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IPublishPacket } from 'mqtt-packet'
import { type ConnectOptions, RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const PERSISTENT: ConnectOptions = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 600 } }
const FILTER = 'jobs/#'
const EACH = 5

async function subscribe(port: number, clientId: string, topic: string, qos: 1 | 2, replay = false): Promise<void> {
  const { client } = await RawClient.connect(port, clientId, PERSISTENT)
  const properties = replay ? { properties: { userProperties: { 'replay-from': 'earliest' } } } : {}
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos }], ...properties })
  await client.next('suback')
  await client.disconnect()
}

/** Publishes and completes each acknowledgement flow. */
async function publish(port: number, topic: string): Promise<readonly string[]> {
  const { client } = await RawClient.connect(port, 'publisher')
  const sent = Array.from({ length: EACH }, (_, at) => `${topic} ${at}`)
  for (const [at, payload] of sent.entries()) {
    const messageId = at + 1
    client.send({ cmd: 'publish', topic, payload, qos: 2, messageId, dup: false, retain: at === EACH - 1 })
    await client.next('pubrec')
    client.send({ cmd: 'pubrel', messageId })
    await client.next('pubcomp')
  }
  await client.disconnect()
  return sent
}

const messagesOf = async (client: RawClient): Promise<readonly IPublishPacket[]> =>
  (await client.drain()).filter((packet): packet is IPublishPacket => packet.cmd === 'publish')

/** Receives and acknowledges a session's backlog: at least the given count, plus any messages that arrive with it. */
async function collect(port: number, clientId: string, count: number): Promise<readonly string[]> {
  const { client, connack } = await RawClient.connect(port, clientId, PERSISTENT)
  assert.equal(connack.sessionPresent, true)
  const got: string[] = []
  // A PUBREL comes when the node has saved the PUBREC. After a kill before that, the message is rightly sent again.
  const unreleased = new Set<number>()
  client.onPacket = ({ cmd, messageId = 0 }) => {
    if (cmd !== 'pubrel') return false
    unreleased.delete(messageId)
    client.send({ cmd: 'pubcomp', messageId })
    return true
  }
  do {
    for (const { payload, qos, messageId = 0 } of await messagesOf(client)) {
      got.push(payload.toString())
      client.send({ cmd: qos === 2 ? 'pubrec' : 'puback', messageId })
      if (qos === 2) unreleased.add(messageId)
    }
  } while (got.length < count || unreleased.size > 0)
  await client.drain()
  await client.disconnect()
  return got
}

for (const storage of ['rocksdb', 'segment'] as const) {
  test(`D5 kill -9: a session, a replay and a shared subscription get each message once from ${storage} logs created while they were offline`, async (context) => {
    const directory = temporaryDirectory(context)
    const settings = [`engine.default_storage=${storage}`, 'engine.default_model=independent']
    const start = (): Promise<ServerProcess> => ServerProcess.start({ directory, settings, context })
    let server = await start()
    await subscribe(server.port, 'reader', FILTER, 2)
    await subscribe(server.port, 'replaying', FILTER, 1, true)
    await subscribe(server.port, 'worker', `$share/workers/${FILTER}`, 1)
    const sent: string[] = []
    for (const topic of ['jobs/a', 'jobs/b', 'jobs/c']) {
      sent.push(...(await publish(server.port, topic)))
      await server.kill()
      server = await start()
    }
    // The last reader uses QoS 2, which never redelivers after a kill. QoS 1 would, until its acknowledgements have been saved.
    for (const clientId of ['worker', 'replaying', 'reader']) {
      const got = await collect(server.port, clientId, sent.length)
      assert.deepEqual(got.toSorted(), sent.toSorted(), `${clientId} gets everything once`)
      for (const topic of ['jobs/a', 'jobs/b', 'jobs/c']) {
        const ofTopic = got.filter((payload) => payload.startsWith(`${topic} `))
        assert.deepEqual(ofTopic, ofTopic.toSorted(), `${clientId} gets ${topic} in order`)
      }
    }
    await server.kill()
    server = await start()
    for (const clientId of ['reader', 'replaying', 'worker']) {
      const { client } = await RawClient.connect(server.port, clientId, PERSISTENT)
      assert.deepEqual(await messagesOf(client), [], `${clientId} has had everything`)
      await client.disconnect()
    }
    const { client } = await RawClient.connect(server.port, 'newcomer', PERSISTENT)
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: FILTER, qos: 1 }] })
    await client.next('suback')
    const retained: string[] = []
    while (retained.length < 3) retained.push(...(await messagesOf(client)).map(({ payload }) => payload.toString()))
    assert.deepEqual(retained.toSorted(), ['jobs/a 4', 'jobs/b 4', 'jobs/c 4'])
    assert.equal(await server.stop(), 0)
  })
}

test('D10 a retained message in a memory log replaces one from before a restart', async (context) => {
  const directory = temporaryDirectory(context)
  const settings = ['engine.default_storage=memory']
  const retain = async (port: number, payload: string): Promise<void> => {
    const { client } = await RawClient.connect(port, 'publisher')
    client.send({ cmd: 'publish', topic: 't', payload, qos: 1, messageId: 1, dup: false, retain: true })
    await client.next('puback')
    await client.disconnect()
  }
  const first = await ServerProcess.start({ directory, settings, context })
  for (const payload of ['1', '2', '3']) await retain(first.port, payload)
  assert.equal(await first.stop(), 0)
  const second = await ServerProcess.start({ directory, settings, context })
  await retain(second.port, '4')
  const { client } = await RawClient.connect(second.port, 'subscriber')
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 't', qos: 1 }] })
  await client.next('suback')
  assert.equal((await client.next('publish')).payload.toString(), '4')
})
