// SPDX-License-Identifier: Apache-2.0
// MQTT over QUIC, as quic-go sees it.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { generate } from 'mqtt-packet'
import { until } from '../eventually.ts'
import { RawClient } from '../raw-client.ts'
import { connect, exchange, message, publish, QUIC_TEST, receive, startQuic, subscribe } from './quic-node.ts'
import { startRelay } from './udp-relay.ts'

const payloadOf = (outputLength: number): Buffer => createHash('shake128', { outputLength }).update(String(outputLength)).digest()

test('MQTT over QUIC', QUIC_TEST, async (context) => {
  const { server, bridge, port, startBridge } = await startQuic(context)

  for (const protocolVersion of [4, 5] as const) {
    await context.test(`payloads arrive unchanged at QoS 0 to 2, with protocol level ${protocolVersion}`, async () => {
      const reader = await subscribe(await connect(bridge, 'reader', { protocolVersion }), 'exact', 2)
      const writer = await connect(bridge, 'writer', { protocolVersion })
      for (const qos of [0, 1, 2] as const) {
        for (const payload of [0, 1, 127, 1200, 65_536, 300_000].map(payloadOf)) {
          await publish(writer, message('exact', payload, qos))
          assert.ok(payload.equals(await receive(reader, qos)))
        }
      }
    })
  }

  await context.test('a message of 16 MB arrives, and one over mqtt.max_packet_size is refused with its reason code', async () => {
    const [reader, writer] = [await subscribe(await connect(bridge, 'reader'), 'large', 1), await connect(bridge, 'writer')]
    const payload = payloadOf(16_000_000)
    await publish(writer, message('large', payload))
    assert.ok(payload.equals(await receive(reader, 1)))
    writer.sendBytes(generate(message('large', Buffer.alloc(17_000_000))).subarray(0, 1000))
    assert.equal((await writer.next('disconnect')).reasonCode, 0x95)
  })

  await context.test('streams share a session, keep their order and get their own acknowledgements', async () => {
    const streams = await startBridge('-streams')
    const control = await connect(streams, 'streams')
    // More than the limit of ten in total: finished streams are replaced.
    for (let round = 0; round < 3; round++) {
      const payloads = [10, 100_000 + round, 20, 5000].map(payloadOf)
      const topics = Array.from({ length: 9 }, (_, at) => `stream/${round}/${at}`)
      const subscriber = await subscribe(await RawClient.open(streams.port, 5), `stream/${round}/+`, 1)
      subscriber.destroy()
      const send = async (topic: string, at: number): Promise<void> => {
        const stream = await RawClient.open(streams.port, 5)
        for (const payload of payloads) await publish(stream, message(topic, payload, at % 2 === 0 ? 1 : 2, at + 1))
        stream.destroy()
      }
      await Promise.all(topics.map(send))
      const received = new Map(topics.map((topic) => [topic, [] as unknown[]]))
      for (let left = topics.length * payloads.length; left > 0; left--) {
        const { topic, payload, messageId = 0 } = await control.next('publish')
        control.send({ cmd: 'puback', messageId })
        received.get(topic)?.push(payload)
      }
      for (const each of received.values()) assert.deepEqual(each, payloads)
    }
  })

  await context.test('a will message follows a closed stream and an expired keep-alive, but not DISCONNECT', async () => {
    const watcher = await subscribe(await connect(server, 'watcher'), 'will')
    const withWill = (name: string, keepalive = 0) =>
      connect(bridge, name, { keepalive, will: { topic: 'will', payload: Buffer.from(name) } })
    await (await withWill('orderly')).disconnect()
    const closed = await withWill('closed')
    closed.destroy()
    assert.equal(String(await receive(watcher)), 'closed')
    await withWill('silent', 1)
    assert.equal(String(await receive(watcher)), 'silent')
  })

  await context.test('a session begun over TCP resumes over QUIC, and TCP takes it back', async () => {
    const persistent = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 600 } } as const
    await (await subscribe(await connect(server, 'roamer', persistent), 'roaming', 1)).disconnect()
    await publish(await connect(server, 'writer'), message('roaming', 'while offline'))
    const { client, connack } = await RawClient.connect(bridge.port, 'roamer', persistent)
    assert.equal(connack.sessionPresent, true)
    assert.equal(String(await receive(client, 1)), 'while offline')
    await connect(server, 'roamer', persistent)
    assert.equal((await client.next('disconnect')).reasonCode, 0x8e)
  })

  await context.test('a connection survives twenty changes of address on a lossy link', async () => {
    const relay = await startRelay(context, port, 23)
    await relay.moveTo('127.0.0.2')
    const mover = await connect(await startBridge('-server', relay.address), 'mover')
    await subscribe(mover, 'down', 1)
    const peer = await subscribe(await connect(server, 'peer'), 'up', 1)
    for (let host = 3; host < 23; host++) {
      await relay.moveTo(`127.0.0.${host}`)
      const payload = payloadOf(20_000 + host)
      await publish(mover, message('up', payload))
      await publish(peer, message('down', await receive(peer, 1)))
      assert.ok(payload.equals(await receive(mover, 1)))
    }
  })

  await context.test('a connection is closed at its 64th address, instead of going silent', async () => {
    const relay = await startRelay(context, port)
    await relay.moveTo('127.0.0.1')
    const mover = await connect(await startBridge('-server', relay.address), 'mover')
    for (let host = 2; host < 64; host++) {
      await relay.moveTo(`127.0.0.${host}`)
      await publish(mover, message('small', ''))
    }
    await relay.moveTo('127.0.0.64')
    mover.send({ cmd: 'pingreq' })
    await mover.untilClosed()
  })

  await context.test('a resumed TLS session gets no 0-RTT', async () => {
    const returning = await startBridge()
    await exchange(returning, server)
    assert.equal(await until(() => /resumed=true early=(\w+)\n/.exec(returning.output())?.[1]), 'false')
  })

  await context.test('300 clients connect at once', async () => {
    const clients = await Promise.all(Array.from({ length: 300 }, async (_, at) => subscribe(await connect(bridge, `many-${at}`), 'all')))
    await publish(await connect(server, 'writer'), message('all', 'hello'))
    for (const client of clients) assert.equal(String(await receive(client)), 'hello')
    await Promise.all(clients.map((client) => client.disconnect()))
  })

  assert.doesNotMatch(server.stderr, /QUIC process has ended/)
})
