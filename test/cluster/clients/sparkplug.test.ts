// SPDX-License-Identifier: Apache-2.0
// Eclipse Tahu's Sparkplug B client against nodes without settings. Its one sequence number runs through all topics of an edge node.
import assert from 'node:assert/strict'
import { type EventEmitter, once } from 'node:events'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { MqttClient } from 'mqtt'
import { numbers, type Peer, subscriber, urlOf } from '../bridging/bridge-fixture.ts'
import { until } from '../eventually.ts'
import { edgeConfig, hubConfig, Installation } from '../link/link-fixture.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ctl } from '../nodes/stripe-traffic.ts'
import { withoutPackage } from '../optional-package.ts'
import type { TestScope } from '../server-process.ts'
import { TcpGate } from '../tcp-gate.ts'
import { startNode } from '../transform/transform-fixture.ts'

interface EdgeNode extends EventEmitter {
  readonly client: MqttClient
  publishNodeBirth(payload: object): void
  publishNodeData(payload: object): void
  publishDeviceBirth(device: string, payload: object): void
  publishDeviceData(device: string, payload: object): void
  decodePayload(bytes: Buffer | string): { readonly seq?: unknown }
}

const PACKAGE = 'sparkplug-client'
const skip = withoutPackage(PACKAGE)
const DEVICES = ['pump', 'fan', 'valve']
const SCANS = 150
const EXPECTED = [...numbers(0, SCANS * (1 + DEVICES.length)).map((count) => count % 256), 'NDEATH']

const reading = (value: number) => ({ timestamp: value, metrics: [{ name: 'speed', type: 'Int32', value }] })

/** Runs an edge node until it loses its connection. Resolves with a check of what a host has received from it. */
async function runEdgeNode(context: TestScope, port: number, edgeNode: string): Promise<(host: Peer) => Promise<void>> {
  const options = { serverUrl: urlOf(port), groupId: 'plant', edgeNode, clientId: edgeNode, username: null, password: null, keepalive: 600 }
  const node: EdgeNode = createRequire(import.meta.url)(PACKAGE).newClient({ ...options, mqttOptions: { reconnectPeriod: 0 } })
  context.after(() => void node.client.end(true))
  await once(node, 'birth')
  await new Promise((subscribed) => node.client.subscribe('spBv1.0/STATE/host', subscribed))
  node.publishNodeBirth(reading(0))
  for (const device of DEVICES) node.publishDeviceBirth(device, reading(0))
  for (const scan of numbers(1, SCANS)) {
    node.publishNodeData(reading(scan))
    for (const device of DEVICES) node.publishDeviceData(device, reading(scan))
    await nextTurn()
  }
  node.client.stream.end()
  return async ({ packets }) => {
    const received = () => packets.filter(({ topic }) => topic.split('/')[3] === edgeNode)
    await until(() => received().length >= EXPECTED.length, {
      what: () => `${received().length} messages of ${edgeNode}`,
      timeoutMs: 60_000,
    })
    const sequence = received().map(({ topic, payload }) => (topic.includes('NDEATH') ? 'NDEATH' : Number(node.decodePayload(payload).seq)))
    assert.deepEqual(sequence, EXPECTED)
  }
}

test('one node, also after a split and while a transform makes it store only some of the topics', { skip }, async (context) => {
  const { node, api } = await startNode(context)
  const host = await subscriber(context, node.port)
  await (await runEdgeNode(context, node.port, 'first'))(host)

  await api.set('copy', { type: 'republish', filter: 'spBv1.0/+/DDATA/#', topic: 'copies' })
  const split = await ctl(node, 'cluster', 'split', 'stripes', '--to', '4')
  assert.equal(split.code, 0, split.stderr)
  assert.match(split.stderr, /only topics with one order_by key/)
  await (await runEdgeNode(context, node.port, 'second'))(host)
})

test('three nodes', { skip }, async (context) => {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'] })
  const ports = cluster.nodes.map((node) => cluster.process(node).port)
  const hosts = await Promise.all(ports.map((port) => subscriber(context, port)))
  const checks = await Promise.all(ports.map((port, at) => runEdgeNode(context, port, `n${at}`)))
  for (const check of checks) for (const host of hosts) await check(host)
})

test('behind a link after an outage', { skip }, async (context) => {
  const hub = await Installation.start(context, hubConfig(), ['engine.stripes=4'])
  const line = await TcpGate.open(context, hub.wsPort)
  const edge = await Installation.start(context, edgeConfig(line.port, { up: [{ filter: 'spBv1.0/#' }] }))
  const [local, remote] = [await subscriber(context, edge.process.port), await subscriber(context, hub.process.port)]
  await edge.connected()

  line.close()
  const check = await runEdgeNode(context, edge.process.port, 'n1')
  await check(local)
  line.cut()
  line.reopen()

  await check(remote)
})
