// SPDX-License-Identifier: Apache-2.0
// Each overload limit is enforced and counted, and does not affect other clients.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { generate } from 'mqtt-packet'
import { metric, untilMetric } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const serve = (context: TestContext, ...settings: readonly string[]): Promise<ServerProcess> =>
  ServerProcess.start({ directory: temporaryDirectory(context), settings, context })

const publishOf = (topic: string, messageId: number, payload: string | Buffer = 'x'): Buffer =>
  generate({ cmd: 'publish', topic, payload, qos: 1, messageId, dup: false, retain: false })

const reached = (server: ServerProcess, limit: string): Promise<number> => metric(server, `robustmq_limits_reached_total{limit="${limit}"}`)

test('a client over mqtt.max_message_rate is throttled without message loss, a keep-alive timeout or any effect on others', async (context) => {
  const server = await serve(context, 'mqtt.max_message_rate=20')
  const { client: other } = await RawClient.connect(server.port, 'other')
  const { client } = await RawClient.connect(server.port, 'fast', { keepalive: 1 })
  const startMs = performance.now()
  client.sendBytes(Buffer.concat(Array.from({ length: 80 }, (_, at) => publishOf('a', at + 1))))
  for (let count = 0; count < 80; count++) await client.next('puback')
  // The earlier messages overdrew the rate limit, so this one waits for it to refill.
  client.sendBytes(publishOf('a', 1000))
  other.sendBytes(publishOf('b', 1))
  await other.next('puback')
  await client.next('puback')
  // One second's worth goes at once, the other 60 at 20 a second.
  const tookMs = performance.now() - startMs
  assert.ok(tookMs >= 2900, `${tookMs} ms`)
  assert.ok((await reached(server, 'message_rate')) >= 1)
  await server.untilWritten('a client is throttled')
})

test('a client that sends more than mqtt.max_byte_rate is slowed down', async (context) => {
  const server = await serve(context, 'mqtt.max_byte_rate=64KiB')
  const { client } = await RawClient.connect(server.port, 'fast')
  const startMs = performance.now()
  for (let at = 1; at <= 4; at++) client.sendBytes(publishOf('a', at, Buffer.alloc(48 * 1024)))
  for (let count = 0; count < 4; count++) await client.next('puback')
  // The earlier messages may have overdrawn the rate limit, so this one waits for it to refill.
  client.sendBytes(publishOf('a', 5))
  await client.next('puback')
  // Of the 192 KiB one second's worth goes at once, the other 128 KiB at 64 KiB a second.
  const tookMs = performance.now() - startMs
  assert.ok(tookMs >= 1900, `${tookMs} ms`)
  assert.ok((await reached(server, 'byte_rate')) >= 1)
})

test('connections beyond mqtt.max_connect_rate are queued and eventually served', async (context) => {
  const server = await serve(context, 'mqtt.max_connect_rate=10')
  const startMs = performance.now()
  const connected = await Promise.all(Array.from({ length: 25 }, (_, at) => RawClient.connect(server.port, `c${at}`)))
  assert.deepEqual(new Set(connected.map(({ connack }) => connack.returnCode)), new Set([0]))
  assert.ok(performance.now() - startMs >= 1400)
})

test('connections that would be queued for too long are rejected', async (context) => {
  const server = await serve(context, 'mqtt.max_connect_rate=1')
  const clients = await Promise.all(Array.from({ length: 12 }, () => RawClient.open(server.port)))
  await Promise.all(clients.slice(6).map((client) => client.untilClosed()))
  assert.ok((await reached(server, 'connect_rate')) >= 1)
})

test('mqtt.connections_per_ip_max limits each address, and a closed connection frees its slot', async (context) => {
  const server = await serve(context, 'mqtt.connections_per_ip_max=2')
  const { client } = await RawClient.connect(server.port, 'a')
  await RawClient.connect(server.port, 'b')
  await (await RawClient.open(server.port)).untilClosed()
  assert.equal(await reached(server, 'connections_per_ip'), 1)
  await client.disconnect()
  await untilMetric(server, 'robustmq_connections', (count) => count === 1)
  await RawClient.connect(server.port, 'c')
})

test('filters over the per-SUBSCRIBE limit and subscriptions over the node limit are refused with 0x97', async (context) => {
  const server = await serve(context, 'mqtt.subscribe_filters_max=3', 'mqtt.subscriptions_total_max=4')
  const granted = async (clientId: string): Promise<unknown> => {
    const { client } = await RawClient.connect(server.port, clientId, { protocolVersion: 5 })
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions: ['a', 'b', 'c', 'd'].map((topic) => ({ topic, qos: 0 as const })) })
    return (await client.next('suback')).granted
  }
  assert.deepEqual(await granted('one'), [0, 0, 0, 0x97])
  assert.equal(await reached(server, 'subscribe_filters'), 1)
  // A packet's subscriptions count towards the limit only once it has been processed.
  await granted('two')
  assert.deepEqual(await granted('three'), [0x97, 0x97, 0x97, 0x97])
  assert.ok((await reached(server, 'subscriptions_total')) >= 3)
})

test('very deep filters beyond the budget of one SUBSCRIBE are refused with 0x97, and oversized properties with 0x95', async (context) => {
  const server = await serve(context)
  const { client } = await RawClient.connect(server.port, 'deep', { protocolVersion: 5 })
  const subscriptions = Array.from({ length: 275 }, (_, at) => ({ topic: `${at}${'/+'.repeat(255)}`, qos: 0 as const }))
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions })
  assert.deepEqual((await client.next('suback')).granted, [...new Array(273).fill(0), 0x97, 0x97])
  await server.untilWritten('more than 65536 levels')
  const userProperties = { note: new Array(17).fill('a'.repeat(65_000)) }
  client.send({ cmd: 'unsubscribe', messageId: 2, unsubscriptions: ['a'], properties: { userProperties } })
  assert.equal((await client.next('disconnect')).reasonCode, 0x95)
})

test('a nearly full disk blocks publishers but not consumers, and nothing is lost once space is freed', async (context) => {
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), config: '', context })
  const { client: publisher } = await RawClient.connect(server.port, 'publisher')
  const { client: consumer } = await RawClient.connect(server.port, 'consumer')
  await server.reload('[limits]\ndisk_free_min = "1024TiB"')
  await server.untilWritten('the disk is nearly full')
  // The first PUBLISH, which marks the client as a publisher, is still accepted.
  publisher.sendBytes(publishOf('a', 1))
  await publisher.next('puback')
  publisher.sendBytes(publishOf('a', 2))
  consumer.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'a', qos: 1 }] })
  await consumer.next('suback')
  assert.deepEqual(await consumer.drain(), [])
  assert.equal(await metric(server, 'robustmq_disk_alarm'), 1)
  assert.equal(await reached(server, 'disk_free'), 1)
  await server.reload('[limits]\ndisk_free_min = "0"')
  await publisher.next('puback')
  assert.equal((await consumer.next('publish')).topic, 'a')
  assert.equal(await metric(server, 'robustmq_disk_alarm'), 0)
})

test('a client that does not read its backlog is disconnected, and its persistent session loses nothing', async (context) => {
  const config = 'mqtt.write_stall_timeout = "1s"'
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), config, context })
  const { client: deaf } = await RawClient.connect(server.port, 'deaf', { clean: false })
  deaf.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'a', qos: 1 }] })
  await deaf.next('suback')
  deaf.stopReading()
  const { client: publisher } = await RawClient.connect(server.port, 'publisher')
  const count = 400
  for (let at = 1; at <= count; at++) {
    publisher.sendBytes(publishOf('a', at, String(at).padEnd(64 * 1024)))
    await publisher.next('puback')
  }
  await server.untilWritten('the client has stopped reading')
  assert.equal(await metric(server, 'robustmq_disconnects_total{cause="stalled"}'), 1)
  deaf.destroy()
  // On a busy machine even a reading client may stall for a second.
  await server.reload('')
  const { client: back, connack } = await RawClient.connect(server.port, 'deaf', { clean: false })
  assert.equal(connack.sessionPresent, true)
  const got = new Set<number>()
  while (got.size < count) {
    const { payload, messageId } = await back.next('publish')
    got.add(Number(String(payload)))
    back.send({ cmd: 'puback', messageId: messageId as number })
  }
})

test('a client id that connects too often is banned for a time with 0x8A, 5 in 3.x; others are not', async (context) => {
  const banningFor = (time: string): string => `[security.flapping]\nenable = true\nmax_connects = 2\nwindow = "1m"\nban_time = "${time}"`
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), config: banningFor('1s'), context })
  const connect = async (clientId: string, protocolVersion: 4 | 5): Promise<number | undefined> => {
    const { client, connack } = await RawClient.connect(server.port, clientId, { protocolVersion })
    client.destroy()
    return protocolVersion === 5 ? connack.reasonCode : connack.returnCode
  }
  assert.deepEqual([await connect('e', 5), await connect('e', 5), await connect('e', 5)], [0, 0, 0x8a])
  await untilMetric(server, 'robustmq_banned_clients', (count) => count === 0)
  assert.equal(await connect('e', 5), 0)

  // Uses a ban that outlasts the test to check the behaviour during a ban.
  await server.reload(banningFor('1h'))
  assert.deepEqual([await connect('c', 5), await connect('c', 4)], [0, 0])
  assert.deepEqual([await connect('c', 5), await connect('c', 4), await connect('d', 5)], [0x8a, 5, 0])
  assert.equal(await metric(server, 'robustmq_banned_clients'), 1)
  assert.equal(await reached(server, 'flapping'), 3)
})
