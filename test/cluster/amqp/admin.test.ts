// SPDX-License-Identifier: Apache-2.0
// Administering queues in a cluster with split roles. Requests go to the meta node, which has neither queues nor clients.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { ConfirmChannel } from 'amqplib'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { fetchWithNames } from '../process-figures.ts'
import { ctl, listAll } from './admin-calls.ts'
import { type AmqpCluster, type AmqpNode, connectAmqp, openChannel, startAmqpSplit } from './amqp-nodes.ts'

const META = 1
const ENGINE = 2

interface Queue {
  readonly name: string
  readonly stats?: { readonly ready: number }
}

const endings: (() => Promise<void> | void)[] = []
let split: AmqpCluster<readonly [AmqpNode, AmqpNode]>
let api: ConnectorApi
let channel: ConfirmChannel

before(async () => {
  const settings = [`admin.password=${PASSWORD}`, 'amqp.virtual_hosts=staging']
  split = await startAmqpSplit({ after: (end) => void endings.unshift(end) }, { settings }, { founders: ['meta'], joiners: ['engine'] })
  api = await ConnectorApi.login(split.cluster.process(META).httpPort)
  channel = await openChannel(await connectAmqp(split.brokers[1]))
})

after(async () => {
  for (const end of endings) await end()
})

const run = (line: string): Promise<string> => ctl(api.port, ...line.split(' '))

test("the manual's commands declare, bind, inspect and purge a queue", async () => {
  await run('queues create orders x-message-ttl=600000')
  await run('exchanges create events topic')
  await run('bindings create events orders order.*')
  await channel.assertQueue('orders', { messageTtl: 600_000 })
  for (const body of ['one', 'two', 'six']) channel.publish('events', 'order.new', Buffer.from(body), { timestamp: 7, headers: { body } })
  await channel.waitForConfirms()
  assert.match(await run('queues peek orders --limit 2'), /events +order.new +3 B +one\n.* two\n$/)
  const first = await channel.get('orders')
  assert.deepEqual(first && [String(first.content), first.fields.redelivered], ['one', false])
  const [next] = await listAll<{ properties: object; redelivered: boolean }>(api, '/amqp/queues/orders/messages?limit=1')
  assert.deepEqual([next?.properties, next?.redelivered], [{ timestamp: 7, headers: { body: 'two' } }, false])
  channel.nack((await channel.get('orders')) || assert.fail('the queue is empty'))
  await eventually(async () =>
    assert.deepEqual(await listAll(api, '/amqp/queues/orders/messages?limit=1'), [{ ...next, redelivered: true }]),
  )
  assert.match(await run('queues list --sort depth'), /^\/ +orders +classic +2 +1 +6 B +0$/m)
  await assert.rejects(api.ask('DELETE', '/amqp/queues/orders?ifEmpty=true'), /409.*not empty/)
  assert.equal(await run('queues purge orders'), 'purged  2\n')
  const { stats } = (await api.ask('GET', '/amqp/queues/orders')) as Queue
  assert.deepEqual(stats, {
    ready: 0,
    unacked: 1,
    readyBytes: 0,
    deadLetters: 0,
    consumers: 0,
    totals: { published: 3, delivered: 2, acked: 0 },
  })
})

test("the manual's commands list and purge dead letters that have no route", async () => {
  await run('queues create retries x-queue-type=quorum x-message-ttl=0 x-dead-letter-exchange=gone x-dead-letter-strategy=at-least-once')
  channel.sendToQueue('retries', Buffer.from('orphan'))
  await eventually(async () => assert.match(await run('queues dead-letters retries'), /expired +unroutable .*retries +orphan\n$/))
  assert.equal(await run('queues purge-dead-letters retries --unroutable'), 'purged  1\n')
  assert.deepEqual(await listAll(api, '/amqp/queues/retries/dead-letters?limit=5'), [])
  await run('queues delete retries')
})

test('consumers of all brokers are listed with the id of their connection', async () => {
  for (const broker of split.brokers) {
    const consuming = await openChannel(await connectAmqp(broker))
    await consuming.prefetch(7)
    await consuming.consume('orders', () => {}, { consumerTag: broker.name })
  }
  assert.match(await run('consumers list --queue orders'), /orders +broker1 .* 7 +0$/m)
  const consumers = await listAll<{ tag: string; connection: string }>(api, '/amqp/consumers?limit=1')
  assert.deepEqual(consumers.map(({ tag }) => tag).sort(), ['broker1', 'broker2'])
  for (const { connection } of consumers) await api.ask('DELETE', `/connections/${connection}`)
  await eventually(async () => assert.deepEqual(await listAll(api, '/amqp/consumers?limit=1'), []))
})

test('mistakes are refused with their cause', async () => {
  await assert.rejects(api.ask('POST', '/amqp/queues', { name: 'orders' }), /409.*inequivalent arg 'x-message-ttl'/)
  await assert.rejects(
    api.ask('POST', '/amqp/queues', { name: 'q', arguments: { 'x-message-ttl': '1m' } }),
    /400.*'x-message-ttl' must be a whole number/,
  )
  await assert.rejects(api.ask('POST', '/amqp/queues?vhost=prod', { name: 'q' }), /404.*no virtual host 'prod'/)
  await assert.rejects(api.ask('DELETE', '/amqp/queues/orders?vhost=staging'), /404.*no queue 'orders' in vhost 'staging'/)
  await assert.rejects(api.ask('DELETE', '/amqp/exchanges/amq.topic'), /409.*not allowed/)
  await assert.rejects(api.ask('POST', '/amqp/bindings/delete', { source: 'events', destination: 'orders' }), /404.*no binding/)
})

test('a binding is deleted as listed, whatever the wire types of its arguments', async () => {
  await channel.bindQueue('orders', 'amq.headers', '', { small: 1, binary: Buffer.of(255), none: null, at: { '!': 'timestamp', value: 7 } })
  const path = '/amqp/bindings?queue=orders&source=amq.headers'
  const listed = await listAll<object>(api, path)
  assert.equal(listed.length, 1)
  await api.ask('POST', '/amqp/bindings/delete', { ...listed[0], vhost: undefined })
  assert.deepEqual(await listAll(api, path), [])
})

test('viewers read, operators change, and only admins import', async () => {
  for (const [role, expected] of [
    ['viewer', [200, 403, 403]],
    ['operator', [200, 200, 403]],
  ] as const) {
    const headers = { authorization: `Bearer ${role}:${await api.createKey(role, role)}` }
    const status = async (method: string, path: string) =>
      (await fetch(`http://127.0.0.1:${api.port}/api/v1/amqp/${path}`, { method, headers })).status
    const messages = 'queues/orders/messages'
    await eventually(async () =>
      assert.deepEqual([await status('GET', messages), await status('DELETE', messages), await status('POST', 'definitions')], expected),
    )
  }
})

test('thousands of queues are paged in order, and only the deepest have series', async () => {
  const names = Array.from({ length: 2500 }, (_, index) => `bulk/"ä"\\${index}`)
  await api.ask('POST', '/amqp/definitions', { queues: names.map((name) => ({ name })) })
  const filled = names.slice(2000, 2003)
  for (const [index, name] of filled.entries()) for (let count = 0; count <= index; count++) channel.sendToQueue(name, Buffer.from('x'))
  await channel.waitForConfirms()
  const listed = async (query: string) => (await listAll<Queue>(api, `/amqp/queues?contains=bulk&${query}`)).map(({ name }) => name)
  assert.deepEqual(await listed('limit=700'), names.toSorted())
  assert.deepEqual(await listed('limit=2&sort=depth'), filled.toReversed())
  await eventually(async () => {
    const metrics = (await fetchWithNames(split.cluster.process(ENGINE), '/metrics')).text
    assert.match(metrics, /^robustmq_amqp_queues 2501$/m)
    assert.match(metrics, /^robustmq_amqp_messages_ready 6$/m)
    assert.ok(metrics.includes(`robustmq_amqp_queue_messages_ready{vhost="/",queue=${JSON.stringify(filled[2])}} 3`))
    assert.equal(metrics.match(/^robustmq_amqp_queue_messages_ready\{/gm)?.length, 250)
  })
})

test('without the engine, queues are listed without counts, and an interrupted import can be repeated', async () => {
  await split.cluster.process(ENGINE).kill()
  const file = {
    exchanges: [{ name: 'late', type: 'fanout' }],
    queues: [{ name: 'late' }],
    bindings: [{ source: 'late', destination: 'late', destination_type: 'queue' }],
  }
  const [[queue]] = await Promise.all([
    listAll<Queue>(api, '/amqp/queues?contains=orders'),
    assert.rejects(api.ask('POST', '/amqp/definitions', file), /stopped partway; repeat it/),
  ])
  assert.deepEqual([queue?.name, queue?.stats], ['orders', undefined])
  await split.nodes[ENGINE - 1]?.restart()
  await api.ask('POST', '/amqp/definitions', file)
  assert.equal((await listAll(api, '/amqp/bindings?queue=late')).length, 1)
})
