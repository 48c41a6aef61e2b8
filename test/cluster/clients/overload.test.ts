// SPDX-License-Identifier: Apache-2.0
// MQTT clients that are throttled, that give up on a login, or whose will message cannot be stored.
import assert from 'node:assert/strict'
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { generate, type Packet } from 'mqtt-packet'
import { tomlTable } from '../archives/real-stores.ts'
import { until } from '../eventually.ts'
import { metric, untilMetric } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const message = (topic: string, payload: string, qos: 0 | 1 = 1): Packet => ({
  cmd: 'publish',
  topic,
  payload,
  qos,
  messageId: 1,
  dup: false,
  retain: false,
})
const LOST_INPUT = 'robustmq_limits_reached_total{limit="unread_input"}'
const willOn = (topic: string) => ({ topic, payload: Buffer.from('off'), qos: 1, retain: false }) as const

async function publish(client: RawClient, topic: string, payload: string): Promise<number> {
  client.send(message(topic, payload))
  return (await client.next('puback')).reasonCode ?? 0
}

/** The returned function resolves with the topic's payloads once `last` has arrived. */
async function watch(port: number, topic: string): Promise<(last: string) => Promise<readonly string[]>> {
  const { client } = await RawClient.connect(port, `watches-${topic}`)
  const payloads: string[] = []
  client.onPacket = (packet) => packet.cmd === 'publish' && payloads.push(String(packet.payload)) > 0
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 1 }] })
  await client.next('suback')
  return (last) => until(() => payloads.includes(last) && payloads)
}

describe('overload', { concurrency: true }, () => {
  test('a throttled client', async (context) => {
    const server = await ServerProcess.start({ directory: temporaryDirectory(context), settings: ['mqtt.max_message_rate=1'], context })
    const { port } = server
    /** The client is then paused for a quarter of an hour. */
    const throttled = async (id: string, keepalive: number): Promise<RawClient> => {
      const { client } = await RawClient.connect(port, id, { keepalive, will: willOn(id) })
      client.sendBytes(Buffer.concat([...Array.from({ length: 900 }, () => generate(message('t', '', 0))), generate(message('t', ''))]))
      await client.next('puback')
      return client
    }

    await context.test('gets a PINGRESP behind a waiting message, and its close is noticed without losing that message', async () => {
      const [upTo, client] = [await watch(port, 'a'), await throttled('a', 0)]
      client.send(message('a', 'last'))
      assert.deepEqual([await client.drain(), await client.drain(), client.closed], [[], [], false])
      client.destroy()
      assert.deepEqual(await upTo('off'), ['last', 'off'])
    })

    await context.test('gets a PINGRESP behind a backlog that fits no buffer, and the loss at its close is reported', async () => {
      const client = await throttled('b', 3)
      const packet = generate(message('t', 'x'.repeat(500_000), 0))
      for (let count = 0; count < 100; count++) client.sendBytes(packet)
      assert.deepEqual([await client.drain(), client.closed], [[], false])
      await client.next('pingresp')
      client.destroy()
      await server.untilWritten('unacknowledged messages may be lost')
      assert.equal(await metric(server, LOST_INPUT), 1)
    })

    await context.test('that falls silent times out', async () => {
      assert.deepEqual(await (await throttled('c', 2)).untilClosed(), [])
    })
  })

  test('the backlog of a throttled client that has closed is published at the allowed rate', async (context) => {
    const server = await ServerProcess.start({ directory: temporaryDirectory(context), settings: ['mqtt.max_message_rate=100'], context })
    const upTo = await watch(server.port, 't')
    const { client } = await RawClient.connect(server.port, 'device', { keepalive: 2, will: willOn('t') })
    const payloads = Array.from({ length: 400 }, (_, at) => String(at).padEnd(1_500))
    const startMs = performance.now()
    await client.sendAndFlush(Buffer.concat(payloads.map((payload) => generate(message('t', payload, 0)))))
    client.destroy()
    await upTo('off')
    assert.deepEqual(
      (await upTo(payloads.at(-1) ?? '')).filter((payload) => payload !== 'off'),
      payloads,
    )
    assert.ok(performance.now() - startMs > 2_000)
    assert.equal(await metric(server, LOST_INPUT), 0)
    await untilMetric(server, 'robustmq_connections', (count) => count === 1)
  })

  test('logins that were abandoned while the node was busy cause no will message', async (context) => {
    const server = await ServerProcess.start({ directory: temporaryDirectory(context), context })
    const upTo = await watch(server.port, 'status')
    process.kill(server.pid, 'SIGSTOP')
    for (let at = 0; at < 20; at++) {
      const client = await RawClient.open(server.port)
      await client.sendAndFlush(generate({ cmd: 'connect', clientId: `d${at}`, clean: false, will: willOn('status') }))
      client.destroy()
    }
    process.kill(server.pid, 'SIGCONT')
    const { client } = await RawClient.connect(server.port, 'd19')
    await untilMetric(server, 'robustmq_connections', (count) => count === 2)
    await publish(client, 'status', 'end')
    assert.deepEqual([await upTo('end'), await metric(server, 'robustmq_disconnects_total{cause="lost"}')], [['end'], 0])
  })

  for (const willDelayInterval of [0, 1])
    test(`a will message with a delay of ${willDelayInterval} s on an unavailable topic lets its device reconnect, and keeps its order`, async (context) => {
      const path = `${temporaryDirectory(context)}/lake`
      mkdirSync(path)
      const config =
        tomlTable('archive', { name: 'lake', type: 'directory', path }) +
        tomlTable('topic', { filter: 'status', storage: 'external', archive: 'lake' })
      const server = await ServerProcess.start({ directory: temporaryDirectory(context), config, context })
      const connect = async (payload = 'off', reasonCode = 0): Promise<RawClient> => {
        const will = { ...willOn('status'), payload: Buffer.from(payload), properties: { willDelayInterval } }
        const options = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 600 }, will } as const
        const { client, connack } = await RawClient.connect(server.port, 'device', options)
        assert.equal(connack.reasonCode, reasonCode)
        return client
      }
      const [upTo, first] = [await watch(server.port, 'status'), await connect()]
      await publish(first, 'status', 'on')
      await upTo('on')
      renameSync(path, `${path}.away`)
      writeFileSync(path, '')
      first.destroy()

      if (willDelayInterval === 0) (await connect()).destroy()
      await server.untilWritten('could not be settled')
      // A takeover cancels a delayed will message, and queues any other.
      const queued = Array.from({ length: willDelayInterval === 0 ? 15 : 0 }, (_, at) => `off ${at}`)
      for (const payload of queued) await connect(payload)
      await connect('never published', willDelayInterval === 0 ? 0x88 : 0)
      const device = await connect('off 14')
      assert.deepEqual([await publish(device, 'status', 'early'), await publish(device, 'readings', '1')], [0x97, 0])

      rmSync(path)
      renameSync(`${path}.away`, path)
      await until(async () => (await publish(device, 'status', 'back')) === 0)
      assert.deepEqual(await upTo('back'), ['on', 'off', ...queued, 'back'])
    })
})
