// SPDX-License-Identifier: Apache-2.0
// Connectors whose url leads to their own cluster.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAmqp, openChannel, startAmqpNode } from '../amqp/amqp-nodes.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { payloadsOn, publishAll, subscriber, urlOf } from './bridge-fixture.ts'

test('a connector to its own cluster is blocked only if messages would loop', async (context) => {
  const node = await startAmqpNode(context, { settings: [`admin.password=${PASSWORD}`] })
  const api = await ConnectorApi.login(node.process.httpPort)
  const channel = await openChannel(await connectAmqp(node))
  for (const queue of ['same', 'bound', 'from', 'to']) channel.sendToQueue((await channel.assertQueue(queue)).queue, Buffer.from(queue))
  await channel.bindQueue('bound', 'amq.fanout', '')
  const bridge = { type: 'mqtt-bridge', url: urlOf(node.process.port) }
  const source = { type: 'rabbitmq-source', url: node.url }
  const loops = {
    outgoing: { ...bridge, topics: 'o/# out 1' },
    growing: { ...bridge, topics: '# in 1 i/more/ i/', version: '3.1.1', client_id: 'mine' },
    swapping: { ...bridge, topics: ['# out 1 x/ y/', '# out 1 y/ x/'] },
    queue: { ...source, queue: 'same' },
    exchange: { ...source, queue: 'bound', to_exchange: 'amq.fanout' },
  }
  for (const [name, settings] of Object.entries(loops)) await api.set(name, settings)
  await api.set('renaming', { ...bridge, topics: ['# out 1 a/ b/', '# out 1 b/ c/'] })
  await api.set('draining', { ...source, queue: 'from', to_queue: 'to' })

  for (const name of Object.keys(loops))
    await api.until(name, ({ state, lastError }) => state === 'blocked' && /would loop/.test(lastError?.message ?? ''))
  await api.until('draining', ({ written }) => written === 1)
  const peer = await subscriber(context, node.process.port)
  for (const topic of ['o/1', 'a/1']) await publishAll(peer, topic, [1])
  await until(() => payloadsOn(peer, 'c/1').length === 1)
  assert.deepEqual(payloadsOn(peer, 'o/1'), ['1'])
})
