// SPDX-License-Identifier: Apache-2.0
// Migrating from RabbitMQ as the manual describes. The fixture is the unedited output of `rabbitmqctl export_definitions`; each user's
// password is its name followed by '-secret'.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import type { ConfirmChannel } from 'amqplib'
import { connectAsync } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { ctl, listAll } from './admin-calls.ts'
import { type AmqpNode, connectAmqp, openChannel, startAmqpNode } from './amqp-nodes.ts'

const EXPORT = readFileSync(new URL('../../../../test/cluster/amqp/rabbitmq-4.2.5.definitions', import.meta.url), 'utf8')

const endings: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (end) => void endings.unshift(end) }
const file = `${temporaryDirectory(scope)}/definitions.json`
let node: AmqpNode
let api: ConnectorApi

before(async () => {
  node = await startAmqpNode(scope, { settings: ['security.acl_default=allow', `admin.password=${PASSWORD}`] })
  api = await ConnectorApi.login(node.process.httpPort)
  // The file is saved as a Windows editor would, and exceeds the ordinary request size limit.
  writeFileSync(file, `\ufeff${EXPORT.replaceAll('},{', '},\r\n{')}${'\r\n'.repeat(1_000_000)}`)
})

after(async () => {
  for (const end of endings) await end()
})

const importFile = (...options: readonly string[]): Promise<string> => ctl(api.port, 'definitions', 'import', file, ...options)
const queuesOf = (of: ConnectorApi) => listAll<{ name: string; policy?: object }>(of, '/amqp/queues?vhost=/')

const channelOf = async (user: string, vhost = '', password = `${user}-secret`): Promise<ConfirmChannel> =>
  await openChannel(await connectAmqp({ url: `amqp://${user}:${password}@127.0.0.1:${node.amqpPort}/${vhost}` }))

test('a refused import and a dry run change nothing', async () => {
  writeFileSync(`${file}.latin1`, EXPORT, 'latin1')
  await assert.rejects(ctl(api.port, 'definitions', 'import', `${file}.latin1`), /is not UTF-8/)
  // What `rabbitmqctl export_definitions - > FILE` leaves in Windows PowerShell.
  writeFileSync(`${file}.utf16`, `\ufeff${EXPORT}`, 'utf16le')
  await assert.rejects(ctl(api.port, 'definitions', 'import', `${file}.utf16`), /is not UTF-8.*UTF-16/)
  await assert.rejects(importFile(), /first users.*--refuse-anonymous/)
  const queues = [{ name: 'good' }, { name: 'bad', arguments: { 'x-max-length': -1 } }, { name: 'good', durable: false }]
  await assert.rejects(api.ask('POST', '/amqp/definitions', { queues }), /400.*queues\.1.*x-max-length.*queues\.2.*durable/)
  const report = await importFile('--dry-run')
  assert.match(report, /exchanges +4 +0 +1\nqueues +6 +0 +0\nbindings +7 +0 +0\nusers +4 +0 +2\n$/)
  const omitted = ['amq.rabbitmq.log', 'queue-leader-locator', 'max-queues', 'max-connections', 'cluster_name', "'legacy'", "'certificate'"]
  assert.deepEqual(
    omitted.filter((text) => !report.includes(text)),
    [],
  )
  assert.deepEqual([await queuesOf(api), await listAll(api, '/users?limit=9'), await listAll(api, '/rules?limit=9')], [[], [], []])
})

test('a repeated import changes nothing', async () => {
  await importFile('--refuse-anonymous')
  const permissions = await api.ask('GET', '/amqp/permissions')
  assert.match(JSON.stringify(permissions), /-dead\$/)
  assert.match(JSON.stringify(await api.ask('GET', '/users')), /"tags":\["administrator"\]/)
  assert.match(await importFile(), /exchanges +0 +4 +1\nqueues +0 +6 +0\nbindings +0 +7 +0\nusers +0 +4 +2\n$/)
  assert.deepEqual(await api.ask('GET', '/amqp/permissions'), permissions)
})

test('policies act as in RabbitMQ, and applications redeclare their queues unchanged', async () => {
  const limited = { 'x-dead-letter-exchange': 'dead', 'x-max-length': 2 }
  assert.deepEqual(
    (await queuesOf(api)).map(({ name, policy }) => [name, policy]),
    [
      ['all-dead', undefined],
      ['audit', { 'x-max-age': '7D' }],
      ['größe/€', undefined],
      ['orders.new', limited],
      ['orders.paid', { ...limited, 'x-delivery-limit': 5 }],
    ],
  )
  await (await channelOf('ops', 'staging')).assertQueue('jobs')
  const channel = await channelOf('billing')
  await channel.assertQueue('orders.new', { messageTtl: 600_000 })
  channel.publish('events', 'unbound', Buffer.from('unrouted'))
  for (const body of ['oldest', 'newer', 'newest']) channel.publish('events', 'order.new', Buffer.from(body))
  for (const body of ['unrouted', 'oldest'])
    assert.equal(String((await until(() => channel.get('all-dead', { noAck: true }))).content), body)
})

test('users keep their passwords and gain no permissions', async (context) => {
  await api.ask('PUT', '/rules/everything', { permission: 'allow', action: 'all' })
  await (await channelOf('guest', '', 'guest')).assertQueue('', { exclusive: true })
  await (await channelOf('billing')).assertQueue('orders.eu.new')
  await assert.rejects((await channelOf('billing')).assertQueue('orders'), /403/)
  await assert.rejects((await channelOf('billing')).get('größe/€'), /403/)
  await assert.rejects((await channelOf('billing')).deleteExchange('events'), /403/)
  await assert.rejects(channelOf('billing', 'staging'))
  await assert.rejects(channelOf('billing', '', 'wrong'), /403/)
  const meter = await connectAsync(`mqtt://meter:meter-secret@127.0.0.1:${node.process.port}`, { protocolVersion: 5 })
  context.after(() => meter.endAsync())
  await meter.publishAsync('meters/meter/power', '1', { qos: 1 })
  await assert.rejects(meter.publishAsync('meters/other/power', '1', { qos: 1 }), /Not authorized/)
  await assert.rejects(meter.subscribeAsync('meters/meter/power'), /Not authorized/)
})

test('an existing user with another password is left alone', async () => {
  const report = await api.ask('POST', '/amqp/definitions', {
    users: [
      { name: 'ops', password: 'other' },
      { name: 'plain', password: 'plain-secret' },
    ],
    permissions: [{ user: 'plain', configure: '', write: '', read: '.*' }],
  })
  assert.match(JSON.stringify(report), /user 'ops': not imported/)
  await (await channelOf('ops')).purgeQueue('all-dead')
  assert.equal(await (await channelOf('plain')).get('all-dead'), false)
})

test('an export recreates the topology on another node', async (context) => {
  const exported = await ctl(api.port, 'definitions', 'export')
  assert.match(exported, /"tenant":9007199254740993/)
  assert.doesNotMatch(exported, /amq\.gen|password/)
  writeFileSync(file, exported)
  const { httpPort } = (await startAmqpNode(context, { settings: [`admin.password=${PASSWORD}`] })).process
  await ctl(httpPort, 'definitions', 'import', file)
  const copy = await ConnectorApi.login(httpPort)
  for (const path of ['/amqp/exchanges', '/amqp/bindings']) assert.deepEqual(await copy.ask('GET', path), await api.ask('GET', path))
  const declared = async (of: ConnectorApi) =>
    (await queuesOf(of)).filter(({ name }) => !name.startsWith('amq.')).map((queue) => ({ ...queue, log: 0, group: 0, stats: 0 }))
  assert.deepEqual(await declared(copy), await declared(api))
})

test('an import stops when its caller disconnects', async () => {
  const exchanges = Array.from({ length: 50_000 }, (_, at) => ({ vhost: 'large', name: `e${at}`, type: 'direct' }))
  const missing = async (some: readonly object[]): Promise<boolean> =>
    /"kind":"exchanges","new":1/.test(JSON.stringify(await api.ask('POST', '/amqp/definitions?dryRun=true', { exchanges: some })))
  const authorization = `Bearer importer:${await api.createKey('importer', 'admin')}`
  const caller = new AbortController()
  const request = { method: 'POST', headers: { authorization, 'content-type': 'application/json' }, signal: caller.signal }
  const importing = fetch(`http://127.0.0.1:${api.port}/api/v1/amqp/definitions`, { ...request, body: JSON.stringify({ exchanges }) })
  await until(async () => JSON.stringify(await api.ask('GET', '/amqp/vhosts')).includes('large'))
  caller.abort()
  await assert.rejects(importing)
  // Imports run one at a time, so the dry run sees where the first has ended.
  assert.equal(await missing(exchanges.slice(-1)), true)
})
