// SPDX-License-Identifier: Apache-2.0
// RabbitMQ permissions and tags in a cluster with split roles. They are changed through one broker, and the clients use the other.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import { type ChannelModel, type ConfirmChannel, connect, credentials } from 'amqplib'
import { connectAsync } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { acceptEffects, launchChromium, logIn, openPage } from '../console-browser.ts'
import { until } from '../eventually.ts'
import type { TestScope } from '../server-process.ts'
import { ctl, listAll } from './admin-calls.ts'
import { type AmqpNode, connectAmqp, openChannel, startAmqpSplit } from './amqp-nodes.ts'

const endings: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (end) => void endings.unshift(end) }
const ALL = { configure: '.*', write: '.*', read: '.*' }
let node: AmqpNode
let api: ConnectorApi

before(async () => {
  const { brokers } = await startAmqpSplit(scope, { settings: [`admin.password=${PASSWORD}`] }, { founders: ['meta,engine'] })
  node = brokers[1]
  api = await ConnectorApi.login(brokers[0].process.httpPort)
})

after(async () => {
  for (const end of endings) await end()
})

/** Waits until the user may connect. The connection has the user's name. */
const connectAs = (user: string, vhost = ''): Promise<ChannelModel> =>
  until(() => connectAmqp({ url: `amqp://${user}:secret@127.0.0.1:${node.amqpPort}/${vhost}` }, user).catch(() => false as const))

async function isAllowed(connection: ChannelModel, operation: (channel: ConfirmChannel) => Promise<unknown>): Promise<boolean> {
  const error = await operation(await openChannel(connection)).then(
    () => undefined,
    (failure: Error) => failure,
  )
  if (error !== undefined) assert.match(error.message, /403/)
  return error === undefined
}

const importUser = async (name: string, patterns: object, more: object = {}): Promise<string> =>
  JSON.stringify(
    await api.ask('POST', '/amqp/definitions?allowAnonymous=true', {
      users: [{ name, password: 'secret', tags: 'monitoring,impersonator' }],
      permissions: [{ user: name, ...patterns }],
      ...more,
    }),
  )

const permissionsOf = (user: string) => listAll<{ vhost: string }>(api, `/amqp/permissions?contains=${user}`)
const diagnose = async (query: string): Promise<string> => JSON.stringify(await api.ask('GET', `/diagnosis?${query}`))

test('patterns are stored as given, and a change reaches connected clients', async () => {
  const read = String.raw`^celery-\d+$|^(?!amq\.|celery)`
  await api.ask('POST', '/users', { username: 'ann', password: 'secret', allowAnonymous: true })
  await ctl(api.port, 'permissions', 'put', 'ann', '.*', '', read)
  assert.deepEqual(await permissionsOf('ann'), [{ username: 'ann', vhost: '/', configure: '.*', write: '', read, loopbackOnly: false }])
  const connection = await connectAs('ann')
  await until(async () => !(await isAllowed(connection, (channel) => channel.assertQueue('celery-x').then(() => channel.get('celery-x')))))
  const channel = await openChannel(connection)
  await channel.assertQueue('celery-7')
  let isCancelled = false
  await channel.consume('celery-7', (message) => {
    isCancelled = message === null
  })

  await api.ask('PUT', '/amqp/permissions/ann', { ...ALL, read: '^orders' })
  await until(() => isCancelled)
  assert.match(await diagnose('clientId=ann&topic=celery-7'), /read pattern '\^orders' in vhost '\/' does not match 'celery-7'/)

  const closed = once(connection, 'close').catch(() => undefined)
  await ctl(api.port, 'permissions', 'delete', 'ann')
  await closed
  await assert.rejects(connectAmqp({ url: `amqp://ann:secret@127.0.0.1:${node.amqpPort}` }))
  await ctl(api.port, 'permissions', 'lift', 'ann')
  assert.ok(await isAllowed(await connectAs('ann'), (one) => one.get('celery-x')))
})

test('blank credentials are anonymous', async () => {
  await (await connectAsync(`mqtt://127.0.0.1:${node.process.port}`, { username: '', password: '', reconnectPeriod: 0 })).endAsync()
  const blank = { hostname: '127.0.0.1', port: node.amqpPort }
  await (await connect(blank, { credentials: credentials.plain('', '') })).close()
  await assert.rejects(connect(blank, { credentials: credentials.plain('', 'secret') }), /403/)
})

test('an unsupported pattern is refused by the API, and narrowed with a warning by an import', async () => {
  const patterns = { ...ALL, read: String.raw`^(a)\1|^orders` }
  await assert.rejects(api.ask('PUT', '/amqp/permissions/ann', patterns), /400.*body\.read.*back-references/)
  await assert.rejects(api.ask('PUT', '/amqp/permissions/nobody', ALL), /404.*no user/)
  await assert.rejects(api.ask('PUT', '/amqp/permissions/ann?vhost=nowhere', ALL), /404/)
  assert.match(await importUser('bob', patterns), /is narrowed: consuming from queues .* that only '\^\(a\).*1' matches is refused/)
  const connection = await connectAs('bob')
  const mayRead = (name: string) => isAllowed(connection, (channel) => channel.assertQueue(name).then(() => channel.get(name)))
  assert.deepEqual([await mayRead('orders'), await mayRead('aa')], [true, false])
})

test('topic permissions hold over MQTT and on indirect routes, and a deny rule wins', async (context) => {
  const own = String.raw`^dev\.{username}\.`
  await importUser('meter', ALL, {
    topic_permissions: [{ user: 'meter', exchange: 'amq.topic', write: own, read: own }],
    exchanges: [{ name: 'relay', type: 'fanout' }],
    bindings: [{ source: 'relay', destination: 'amq.topic', destination_type: 'exchange' }],
  })
  const connection = await connectAs('meter')
  const client = await connectAsync(`mqtt://meter:secret@127.0.0.1:${node.process.port}`, {
    protocolVersion: 5,
    clientId: 'm1',
    reconnectPeriod: 0,
  })
  context.after(() => client.endAsync(true))
  await client.subscribeAsync('dev/meter/#', { qos: 1 })
  await assert.rejects(client.subscribeAsync('dev/other/#'), /Not authorized/)
  assert.match(await diagnose('clientId=m1&topic=dev/other/x'), /topic permission on amq.topic does not match 'dev.other.#'/)
  const relay = (key: string) =>
    isAllowed(connection, (channel) => {
      channel.publish('relay', key, Buffer.from('1'), { userId: 'another' })
      return Promise.race([once(channel, 'error').then(([error]) => Promise.reject(error)), channel.prefetch(1)])
    })
  assert.deepEqual([await relay('dev.meter.a'), await relay('dev.other.a')], [true, false])
  const deadLetters = { deadLetterExchange: 'amq.topic', deadLetterRoutingKey: 'dev.other.a' }
  assert.equal(await isAllowed(connection, (channel) => channel.assertQueue('side-door', deadLetters)), false)

  await ctl(api.port, 'acl-rules', 'put', 'closed', 'deny', 'all', 'dev/meter/a', '--order', '-1')
  await until(async () => !client.connected && !(await relay('dev.meter.a')))
  await api.ask('DELETE', '/rules/closed')
})

test('the rules of an earlier import keep working until a new import replaces them', async () => {
  const rule = (kind: string, order: number, body: object) =>
    api.ask('PUT', `/rules/rabbitmq-old-0123456789ab-${kind}`, { order, users: ['old'], ...body })
  await rule('deny-all', -96, { permission: 'deny', action: 'all' })
  await rule('allow-publish', -98, { permission: 'allow', action: 'publish', topics: ['$amqp/%2F/+/jobs/#'] })
  await api.ask('POST', '/users', { username: 'old', password: 'secret' })
  const connection = await connectAs('old')
  const mayDeclare = (name: string) => isAllowed(connection, (channel) => channel.assertQueue(name))
  assert.deepEqual([await mayDeclare('jobs.1'), await mayDeclare('jobs-1')], [true, false])
  await assert.rejects(api.ask('PUT', '/amqp/permissions/old', ALL), /409.*import the definitions again/)

  assert.match(await importUser('old', { ...ALL, configure: '^jobs' }), /rules of an earlier import are replaced/)
  await until(() => mayDeclare('jobs-1'))
  assert.equal(await mayDeclare('other'), false)
  assert.deepEqual(await listAll(api, '/rules?limit=9'), [])
  assert.match(await ctl(api.port, 'users', 'list', '--username', 'old'), /monitoring, ?impersonator/)
})

test('an export has permissions and tags only on request, and never a password', async () => {
  assert.doesNotMatch(await ctl(api.port, 'definitions', 'export'), /"users"|"permissions"/)
  const exported = await ctl(api.port, 'definitions', 'export', '--users')
  const { explanation, ...definitions } = JSON.parse(exported)
  assert.match(explanation, /--password-hashes/)
  assert.doesNotMatch(JSON.stringify(definitions), /password|scrypt|"ann"/)
  await api.ask('PUT', '/users/meter', { tags: [] })
  await ctl(api.port, 'topic-permissions', 'delete', 'meter', 'amq.topic')
  await api.ask('POST', '/amqp/definitions', JSON.parse(exported))
  assert.equal(await ctl(api.port, 'definitions', 'export', '--users'), exported)
})

test('deleting a virtual host or a user deletes its permissions', async () => {
  await importUser('temp', ALL, { permissions: ['/', 'shop'].map((vhost) => ({ user: 'temp', vhost, ...ALL })) })
  await api.ask('DELETE', '/amqp/vhosts/shop')
  await until(async () => (await permissionsOf('temp')).map(({ vhost }) => vhost).join() === '/')
  await api.ask('DELETE', '/users/temp')
  const created = (await api.ask('POST', '/users', { username: 'temp', password: 'secret' })) as { tags: string[]; restricted: boolean }
  assert.deepEqual([await permissionsOf('temp'), created.tags, created.restricted], [[], [], false])
})

test('the console sets and shows permissions and tags', async (context) => {
  const browser = await launchChromium()
  context.after(() => browser.close())
  const page = await openPage(context, browser, `http://127.0.0.1:${api.port}/#/access?text=temp`)
  await logIn(page, PASSWORD)
  const submit = async (opener: string, button: string, fields: Readonly<Record<string, string>> = {}): Promise<void> => {
    await page.getByRole('button', { name: opener }).last().click()
    for (const [label, text] of Object.entries(fields)) await page.getByRole('dialog').getByLabel(label, { exact: true }).fill(text)
    await page.getByRole('dialog').getByRole('button', { name: button }).click()
  }
  await submit('Edit', 'Save', { Tags: 'management\npolicymaker' })
  await acceptEffects(page, 'policymaker')
  await page.getByRole('cell', { name: 'management, policymaker', exact: true }).waitFor()
  await submit('Set permissions', 'Save', { Configure: '.*', Write: '.*', Read: '^<b>' })
  await acceptEffects(page, "read '^<b>'")
  await page.getByRole('cell', { name: '^<b>', exact: true }).waitFor()
  await submit('Edit', 'Save', { Write: '' })
  await page.getByRole('cell', { name: 'nothing', exact: true }).waitFor()
  assert.deepEqual(await permissionsOf('temp'), [
    { username: 'temp', vhost: '/', configure: '.*', write: '', read: '^<b>', loopbackOnly: false },
  ])
  await submit('Revoke', 'Revoke')
  await until(async () => (await permissionsOf('temp')).length === 0)
})
