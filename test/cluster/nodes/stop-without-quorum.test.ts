// SPDX-License-Identifier: Apache-2.0
// A node that is stopped after the others exits cleanly, although it can no longer save anything.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Client } from '../../conformance/harness/client.ts'
import { encodePublish } from '../../conformance/harness/wire.ts'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { type Broker, chooseListeners, listenerSettings, ProtocolTraffic, threeBrokers } from '../protocol-traffic.ts'
import type { ServerProcess } from '../server-process.ts'

const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=2']

/** Connects clients of every protocol and a connector to `last`, and stops it after the others, with work in flight. */
async function stopLast(context: TestContext, broker: () => Broker, others: readonly ServerProcess[]): Promise<ProtocolTraffic> {
  const last = broker()
  const api = await ConnectorApi.login(last.process.httpPort)
  for (const name of ['a', 'b', 'c']) await api.set(name, { type: 'republish', filter: 'last-mqtt', topic: `copy/${name}` })
  const traffic = new ProtocolTraffic(context, 'last', () => [broker()])
  await traffic.progress()
  const device = await Client.open(last.process.port)
  const will = { topic: 'status', payload: 'offline', qos: 1 }
  await device.connect({ clientId: 'device', cleanStart: false, properties: [['sessionExpiry', 600]], will })
  await device.subscribe('$share/workers/jobs', 2)
  await device.publish('jobs', 'unacknowledged', { qos: 2 })
  const channel = await openChannel(await connectAmqp(endpointAt(last.amqp)))
  await channel.assertQueue('own', { exclusive: true })
  await channel.consume('own', () => {})

  for (const other of others) assert.equal(await other.stop(), 0)
  device.send(encodePublish(5, { topic: 'jobs', qos: 1, packetId: 9 }))
  channel.sendToQueue('own', Buffer.from('unconfirmed'))
  assert.equal(await last.process.stop(), 0)
  return traffic
}

test('the last of three nodes exits with 0, and nothing acknowledged is lost', async (context) => {
  const { settingsOf, brokerOf } = await threeBrokers()
  const cluster = await MetaCluster.start(context, { settings: SETTINGS, settingsOf })
  let back = brokerOf(cluster.process(3), 3)
  const traffic = await stopLast(context, () => back, [cluster.process(1), cluster.process(2)])
  await Promise.all(cluster.nodes.map(async (node) => (await cluster.spawn(node)).untilReady()))
  back = brokerOf(cluster.process(3), 3)
  await traffic.verify()
})

test('a broker exits with 0 after its engines, while the metadata is still there', async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'] }, { settings: SETTINGS })
  const listeners = await chooseListeners()
  const process = await cluster.spawnBroker('last', { settings: [...SETTINGS, ...listenerSettings(listeners)] })
  await process.untilReady()
  await stopLast(context, () => ({ ...listeners, process }), [cluster.process(2)])
})
