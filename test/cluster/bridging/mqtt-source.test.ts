// SPDX-License-Identifier: Apache-2.0
// A node and a real Mosquitto that are bridged in both directions by two connectors, for the same topics.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { BridgeTraffic } from './bridge-traffic.ts'
import { Mosquitto, withoutMosquitto } from './mosquitto.ts'

/** Messages per side in each phase of the test. */
const MESSAGES = 1_000
const WAIT_MS_MAX = 120_000

test('a two-way bridge neither loses nor loops messages while Mosquitto restarts and the node is killed', {
  skip: withoutMosquitto,
}, async (context) => {
  const directory = temporaryDirectory(context)
  const mosquitto = await Mosquitto.start(temporaryDirectory(context))
  context.after(() => mosquitto.stop())
  const settings = [`admin.password=${PASSWORD}`]
  let node = await ServerProcess.start({ directory, settings, context })
  const { port, httpPort } = node
  const api = await ConnectorApi.login(httpPort)
  const url = `mqtt://127.0.0.1:${mosquitto.port}`
  await api.set('out', { type: 'mqtt', filter: 'bridged/#', url, qos: 2 })
  await api.set('in', { type: 'mqtt-source', filter: 'bridged/#', url })
  for (const name of ['out', 'in']) await api.until(name, ({ state }) => state === 'running')
  const traffic = await BridgeTraffic.open([
    { name: 'node', port },
    { name: 'mosquitto', port: mosquitto.port },
  ])
  context.after(() => traffic.close())

  await traffic.publish(MESSAGES)
  assert.ok(await traffic.arrived(WAIT_MS_MAX), 'all messages arrive')
  for (const [place, { repeated, invented }] of traffic.figures())
    assert.deepEqual({ repeated, invented }, { repeated: 0, invented: 0 }, `each message is seen once at ${place}`)

  const first = traffic.publish(MESSAGES)
  await mosquitto.stop()
  await api.until('in', ({ state }) => state === 'retrying')
  await mosquitto.start()
  await first
  const second = traffic.publish(MESSAGES)
  await node.kill()
  node = await ServerProcess.start({ directory, settings, ports: { port, httpPort }, context })
  await second
  assert.ok(await traffic.arrived(WAIT_MS_MAX), `messages are missing: ${JSON.stringify([...traffic.figures()])}`)
  const before = traffic.figures()
  for (const [place, { invented }] of before) assert.equal(invented, 0, place)

  await traffic.publish(MESSAGES)
  assert.ok(await traffic.arrived(WAIT_MS_MAX), 'all messages arrive after the restarts')
  for (const [place, { repeated }] of traffic.figures()) assert.equal(repeated, before.get(place)?.repeated, `no loop at ${place}`)
  assert.deepEqual(await traffic.differences(), [], 'retained values are equal')
  context.diagnostic(`copies beyond the first: ${[...before].map(([place, { repeated }]) => `${place} ${repeated}`).join(', ')}`)
})

test('the source fails over when its node dies, without duplicating QoS 2 messages', {
  skip: withoutMosquitto,
}, async (context) => {
  const mosquitto = await Mosquitto.start(temporaryDirectory(context))
  context.after(() => mosquitto.stop())
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine', `admin.password=${PASSWORD}`] })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  const url = `mqtt://127.0.0.1:${mosquitto.port}`
  await api.set('in', { type: 'mqtt-source', filter: 'meter/#', topic: 'site/${topic}', url })
  const running = await api.until('in', ({ state }) => state === 'running')
  const other = cluster.process((Number(running.node) % 3) + 1)
  api.port = other.httpPort
  const [publisher, reader] = await Promise.all(
    [mosquitto.port, other.port].map((port) => connectAsync({ host: '127.0.0.1', port, protocolVersion: 5 })),
  )
  assert.ok(publisher && reader)
  context.after(() => Promise.all([publisher.endAsync(true), reader.endAsync(true)]).then(() => undefined))
  const seen: number[] = []
  reader.on('message', (_topic, payload) => seen.push(Number(payload.toString())))
  await reader.subscribeAsync('site/meter/#', { qos: 2 })
  let sent = 0
  const publishSome = async (): Promise<void> => {
    for (let batch = 0; batch < MESSAGES / 20; batch++)
      await Promise.all(Array.from({ length: 10 }, () => publisher.publishAsync(`meter/${sent % 10}`, String(sent++), { qos: 2 })))
  }
  await publishSome()
  const during = publishSome()
  await cluster.process(Number(running.node)).kill()
  await during
  await api.until('in', ({ state, node }) => state === 'running' && node !== running.node)
  await publishSome()
  await until(() => new Set(seen).size >= sent)
  assert.deepEqual(
    seen.filter((number, at) => seen.indexOf(number) !== at),
    [],
    'no message came twice',
  )
})
