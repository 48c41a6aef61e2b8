// SPDX-License-Identifier: Apache-2.0
// The order across topics, as docs/protocols/ordering.md promises it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { subscriber, urlOf } from '../bridging/bridge-fixture.ts'
import { connect } from '../bridging/importing.ts'
import { until } from '../eventually.ts'
import { edgeConfig, hubConfig, Installation } from '../link/link-fixture.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ctl, splitTo } from '../nodes/stripe-traffic.ts'
import { done } from '../operator-command.ts'
import type { TestScope } from '../server-process.ts'
import { startNode } from '../transform/transform-fixture.ts'
import { assertInOrder, numbered } from './ordered-traffic.ts'

const COUNT = 90
const PERSISTENT = { clientId: 'reader', clean: false, protocolVersion: 4 } as const

/** Sends `COUNT` messages without waiting, and drops the connection. The will message has the next number. */
async function publishAndDie(context: TestScope, port: number, root: string, qos: readonly (0 | 1)[], willQos: 0 | 1): Promise<void> {
  const { client } = await connect(context, {
    port,
    will: { topic: `${root}/g/will/n`, payload: Buffer.from(String(COUNT)), qos: willQos },
  })
  await Promise.all(numbered(root, 0, COUNT, qos).map(([topic, payload, options]) => client.publishAsync(topic, payload, options)))
  client.stream.end()
}

test('a default node delivers a will message last, also to a subscriber that lags', async (context) => {
  const { node } = await startNode(context)
  const [fast, slow] = [
    await subscriber(context, node.port),
    await connect(context, { port: node.port, properties: { receiveMaximum: 1 } }),
  ]
  await slow.client.subscribeAsync('#', { qos: 1 })
  slow.client.stream.cork()
  await publishAndDie(context, node.port, 'a', [1], 0)
  await publishAndDie(context, node.port, 'b', [0], 1)
  for (const root of ['a', 'b']) await assertInOrder(fast, root, COUNT + 1)
  slow.client.stream.uncork()
  for (const root of ['a', 'b']) await assertInOrder(slow, root, COUNT + 1)
})

test('order_by holds for a backlog across a split and a restore', async (context) => {
  const node = await Installation.start(context, '')
  await done(ctl(node.process, 'topic-settings', 'update', 'lines', 'filter=line/#', 'order_by=[2,4]', '--yes'))
  assert.match(JSON.stringify(await node.api.ask('GET', '/topic-settings')), /"order_by":\[2,4\]/)
  assert.match(await done(ctl(node.process, 'topics', 'explain', 'line/g/t0/n')), /order_by = \[2, 4\] and the key 'g\/n'/)
  const roots = ['line', 'spBv1.0']
  const { client } = await connect(context, { port: node.process.port, ...PERSISTENT })
  await client.subscribeAsync(
    roots.flatMap((root) => numbered(root, 0, 14).map(([topic]) => topic)),
    { qos: 1 },
  )
  await client.endAsync()

  let [count, isSplit] = [0, false]
  const publish = async (): Promise<boolean> => {
    const wasSplit = isSplit
    await node.publish(...roots.flatMap((root) => numbered(root, count, count + 20)))
    count += 20
    return wasSplit
  }
  await publish()
  const split = async (): Promise<void> => {
    await splitTo(node.process, 4)
    isSplit = true
  }
  await Promise.all([split(), until(publish)])
  await (await node.backUp())()
  await publish()

  const reader = await connect(context, { port: node.process.port, ...PERSISTENT })
  for (const root of roots) await assertInOrder(reader, root, count)
})

test('order_by holds between three nodes, across QoS levels and before a will message', async (context) => {
  const config = '[[topic]]\nfilter = "#"\norder_by = [2, 4]\n'
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'], config })
  const readers = await Promise.all(cluster.nodes.map((node) => subscriber(context, cluster.process(node).port)))
  await publishAndDie(context, cluster.process(1).port, 'mixed', [0, 0, 1], 0)
  await publishAndDie(context, cluster.process(2).port, 'unstored', [0], 1)
  await publishAndDie(context, cluster.process(3).port, 'stored', [1], 0)
  for (const reader of readers) for (const root of ['mixed', 'unstored', 'stored']) await assertInOrder(reader, root, COUNT + 1)
})

test("transforms, MQTT sinks, bridges and a link's routes of one priority keep the order", async (context) => {
  const routesOf = (root: string) => ['t0', 't1'].map((type) => ({ filter: `${root}/+/${type}/#` }))
  const hub = await Installation.start(context, hubConfig())
  const edge = await Installation.start(context, edgeConfig(hub.wsPort, { up: routesOf('up'), down: routesOf('down') }))
  const url = urlOf(hub.process.port)
  const connectors = {
    rule: { type: 'republish', filter: 'up/#', topic: 'rule/${topic}' },
    sink: { type: 'mqtt', url, filter: 'up/#', topic: 'sink/${topic}' },
    bridge: { type: 'mqtt-bridge', url, topics: ['# out 1 up/ bridge/'] },
  }
  for (const [name, settings] of Object.entries(connectors)) {
    await edge.api.set(name, settings)
    await edge.api.until(name, ({ state }) => state === 'running')
  }
  const [local, remote] = [await subscriber(context, edge.process.port), await subscriber(context, hub.process.port)]
  await edge.connected()

  await Promise.all([edge.publish(...numbered('up', 0, 1000)), hub.publish(...numbered('down', 0, 1000))])

  for (const root of ['rule', 'down']) await assertInOrder(local, root, 1000)
  for (const root of ['up', 'sink', 'bridge']) await assertInOrder(remote, root, 1000)
})
