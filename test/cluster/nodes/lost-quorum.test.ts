// SPDX-License-Identifier: Apache-2.0
// A node without a quorum disconnects its clients, so that they fail over.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually, until } from '../eventually.ts'
import { freePortsFrom } from '../free-ports.ts'
import { GatedLinks } from '../gated-links.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { type ConnectOptions, RawClient } from '../raw-client.ts'

const SERVER_UNAVAILABLE = 0x88
const USE_ANOTHER_SERVER = 0x9c
const PERSISTENT: ConnectOptions = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 600 } }

test('an isolated node disconnects and refuses MQTT and Kafka clients, and a will is published once', async (context) => {
  const links = new GatedLinks(context)
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { reach: links.reach })
  const [isolated, healthy] = [cluster.process(1), cluster.process(2)]
  const { client: watcher } = await RawClient.connectPatiently(healthy.port, 'watcher')
  watcher.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'status', qos: 0 }] })
  await watcher.next('suback')
  const will = { topic: 'status', payload: Buffer.from('offline'), qos: 1, retain: false } as const
  const { client: device } = await RawClient.connectPatiently(isolated.port, 'device', { ...PERSISTENT, will })
  const kafka = await WireClient.connect(context, kafkaPortOf(1))

  links.isolate(cluster, 1)
  assert.equal((await device.next('disconnect')).reasonCode, USE_ANOTHER_SERVER)
  await until(() => kafka.socket.destroyed)
  const lateKafka = await WireClient.connect(context, kafkaPortOf(1))
  await until(() => lateKafka.socket.destroyed)
  // The node sweeps its connections every second, and may close one before its CONNECT arrives.
  const refused = await until(() => RawClient.connect(isolated.port, 'device', PERSISTENT).catch(() => undefined))
  assert.equal(refused.connack.reasonCode, SERVER_UNAVAILABLE)
  const health = await fetch(`http://127.0.0.1:${isolated.httpPort}/health/ready`)
  assert.equal(health.status, 503)
  assert.match(await health.text(), /no quorum of the meta nodes/)
  assert.equal((await RawClient.connectPatiently(healthy.port, 'device', PERSISTENT)).connack.sessionPresent, true)
  assert.equal(String((await watcher.next('publish')).payload), 'offline')

  await until(() => [2, 3].some((node) => cluster.process(node).stderr.includes('broker heartbeat timed out')))
  links.repair()
  await isolated.untilWritten('has fenced this broker')
  // Until it is ready again, the node keeps sweeping its connections.
  await until(async () => (await fetch(`http://127.0.0.1:${isolated.httpPort}/health/ready`)).ok)
  const { client: returned } = await RawClient.connectPatiently(isolated.port, 'device', PERSISTENT)
  returned.send({ cmd: 'publish', topic: 'status', payload: 'online', qos: 1, retain: false, dup: false, messageId: 1 })
  assert.equal(String((await watcher.next('publish')).payload), 'online')
  await eventually(async () => assert.ok((await runKcat(`127.0.0.1:${kafkaPortOf(1)}`, '-L')).includes(' 3 brokers:')))
})

test('workers disconnect their clients too', async (context) => {
  // The workers take the ports after grpc_port.
  const grpcPort = await freePortsFrom(3)
  const reach = async (node: number, port: number): Promise<string> => `127.0.0.1:${node === 1 ? grpcPort : port}`
  const settingsOf = (node: number): readonly string[] => (node === 1 ? ['broker.workers=2', `grpc_port=${grpcPort}`] : [])
  const cluster = await MetaCluster.start(context, { nodes: 2, settings: ['roles=meta,broker,engine'], settingsOf, reach })
  const devices = await Promise.all(
    [1, 2, 3, 4].map((at) => RawClient.connectPatiently(cluster.process(1).port, `device-${at}`, PERSISTENT)),
  )

  await cluster.process(2).kill()
  for (const { client } of devices) assert.equal((await client.next('disconnect')).reasonCode, USE_ANOTHER_SERVER)
})
