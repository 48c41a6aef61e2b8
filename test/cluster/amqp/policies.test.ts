// SPDX-License-Identifier: Apache-2.0
// Policies and virtual hosts on real processes: the manual's commands, split roles, topic permissions, kills and restarts.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ChannelModel, ConfirmChannel } from 'amqplib'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { ctl, listAll } from './admin-calls.ts'
import { connectAmqp, openChannel, startAmqpCluster, startAmqpNode, startAmqpSplit } from './amqp-nodes.ts'

const OPTIONS = { timeout: 300_000 }
const settings = [`admin.password=${PASSWORD}`]

async function publish(channel: ConfirmChannel, queue: string, texts: Iterable<string>): Promise<void> {
  for (const text of texts) channel.sendToQueue(queue, Buffer.from(text))
  await channel.waitForConfirms()
}

async function drain(channel: ConfirmChannel, queue: string): Promise<string> {
  const message = await channel.get(queue, { noAck: true })
  return message === false ? '' : `${message.content}${await drain(channel, queue)}`
}

const depthOf = async (channel: ConfirmChannel, queue: string): Promise<number> => (await channel.checkQueue(queue)).messageCount
const closeOf = (connection: ChannelModel): Promise<string> =>
  new Promise((resolve) => connection.on('close', (error) => resolve(String(error))))

test("the manual's commands, on brokers that lead no queue", OPTIONS, async (context) => {
  const { brokers } = await startAmqpSplit(context, { settings }, { founders: ['meta'], joiners: ['engine'] })
  const [first, second] = brokers
  const run = (...words: readonly string[]): Promise<string> => ctl(first.process.httpPort, ...words)

  await context.test('a policy reaches existing and future queues before its command returns', async () => {
    const channel = await openChannel(await connectAmqp(second))
    for (const name of ['orders.old', 'overflow', 'other']) await channel.assertQueue(name)
    for (const name of ['orders.old', 'other']) await publish(channel, name, 'abcde')
    await run('policies', 'put', 'cap', '^orders\\.', 'max-length=3', 'dead-letter-exchange=', 'dead-letter-routing-key=overflow')
    assert.equal(await depthOf(channel, 'orders.old'), 3)
    await channel.assertQueue('orders.new')
    await until(async () => (await depthOf(channel, 'overflow')) === 2)
    await publish(channel, 'orders.new', '1234')
    await until(async () => (await depthOf(channel, 'overflow')) === 3)
    assert.match(await run('queues', 'show', 'orders.new'), /policyName +cap/)
    await run('policies', 'put', 'fallback', '', 'message-ttl=60000', '--priority=-1', '--apply-to', 'queues')
    assert.match(await run('policies', 'list'), /cap .*\^orders.*\n.*fallback .*queues +-1/)
    await run('policies', 'delete', 'cap')
    await publish(channel, 'orders.old', 'f')
    const contents = []
    for (const name of ['orders.old', 'orders.new', 'overflow', 'other']) contents.push(await drain(channel, name))
    assert.deepEqual(contents, ['cdef', '234', 'ab1', 'abcde'])
  })

  await context.test('a deleted virtual host closes its connections, and is empty when created again', async () => {
    const staging = { url: `${second.url}/staging` }
    await assert.rejects(connectAmqp(staging))
    await run('vhosts', 'update', 'staging', '--description', 'Pre-production', '--tag', 'eu', '--default-queue-type', 'quorum')
    const connection = await connectAmqp(staging)
    const channel = await openChannel(connection)
    await channel.assertQueue('jobs')
    await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } })
    await channel.assertQueue('', { exclusive: true })
    await publish(channel, 'jobs', 'a')
    await run('policies', 'put', 'p', '', 'max-length=1', '--vhost', 'staging')
    assert.match(await run('queues', 'list', '--vhost', 'staging'), /jobs +quorum +1/)
    assert.match(await run('vhosts', 'list'), /staging +3 +open +quorum +eu +Pre-production/)
    const closed = closeOf(connection)
    await run('vhosts', 'delete', 'staging')
    assert.match(await closed, /320.*staging/)
    await assert.rejects(connectAmqp(staging))
    await run('vhosts', 'update', 'staging')
    const again = await openChannel(await connectAmqp(staging))
    assert.equal((await again.assertQueue('jobs')).messageCount, 0)
    assert.doesNotMatch(await run('definitions', 'export', '--vhost', 'staging'), /quorum|max-length|log/)
  })
})

test('a policy opens no way to a topic, and loses no dead letter when it goes', OPTIONS, async (context) => {
  const user = (name: string): string => `[[security.users]]\nuser_name = "${name}"\npassword = "pw"\n`
  const rule = (permission: string, topic: string): string =>
    `[[security.acl]]\npermission = "${permission}"\naction = "all"\ntopics = ["${topic}"]\nusers = ["ann"]\n`
  const config = user('ann') + user('service') + rule('allow', '$amqp/#') + rule('allow', 'open/#') + rule('deny', '#')
  const node = await startAmqpNode(context, { settings, config })
  const api = await ConnectorApi.login(node.process.httpPort)
  const login = async (name: string) => await openChannel(await connectAmqp({ url: `amqp://${name}:pw@127.0.0.1:${node.amqpPort}` }))
  const [ann, service] = [await login('ann'), await login('service')]
  const heldIn = async (queue: string): Promise<string[]> =>
    (await listAll<{ payload: string }>(api, `/amqp/queues/${queue}/dead-letters?limit=9`)).map(({ payload }) => payload)
  await service.assertQueue('seen')
  await service.bindQueue('seen', 'amq.topic', '#')

  // The messages are stored before their queue has a dead-letter exchange.
  await ann.assertQueue('early')
  await ann.bindQueue('early', 'amq.fanout', '')
  for (const key of ['doors.open', 'open.a']) ann.publish('amq.fanout', key, Buffer.from(key))
  await ann.waitForConfirms()
  await api.ask('PUT', '/amqp/policies/p', { pattern: 'early', definition: { 'max-length': 0, 'dead-letter-exchange': 'amq.topic' } })
  await eventually(async () => assert.deepEqual([await heldIn('early'), await depthOf(service, 'seen')], [['doors.open'], 1]))
  assert.equal(await drain(service, 'seen'), 'open.a')

  // The policy's key is meant for another exchange.
  await api.ask('PUT', '/amqp/policies/q', {
    pattern: 'own',
    definition: { 'dead-letter-exchange': 'x', 'dead-letter-routing-key': 'doors.open' },
  })
  await ann.assertQueue('own', { messageTtl: 0, deadLetterExchange: 'amq.topic' })
  await publish(ann, 'own', ['borrowed'])
  await eventually(async () => assert.deepEqual(await heldIn('own'), ['borrowed']))

  await api.ask('DELETE', '/amqp/policies/p')
  await service.assertQueue('parked')
  assert.deepEqual(await heldIn('early'), ['doors.open'])
  await api.ask('PUT', '/amqp/policies/p', {
    pattern: 'early',
    definition: { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'parked' },
  })
  await until(async () => (await depthOf(service, 'parked')) === 1)
  assert.equal(await drain(service, 'parked'), 'doors.open')
  assert.equal(await drain(service, 'seen'), '')
})

test('expiry and stream retention follow a policy, and removal from the file closes a virtual host', OPTIONS, async (context) => {
  const node = await startAmqpNode(context, { settings: [...settings, 'engine.retention.check_interval=1s'] })
  const api = await ConnectorApi.login(node.process.httpPort)
  const run = (...words: readonly string[]): Promise<string> => ctl(api.port, ...words)
  await run('config', 'set', 'amqp.virtual_hosts=shop')
  const connection = await connectAmqp({ url: `${node.url}/shop` })
  const channel = await openChannel(connection)
  for (const name of ['kept', 'temporary']) await channel.assertQueue(name)
  await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } })
  await publish(channel, 'kept', 'a')
  await publish(channel, 'log', 'abc')
  await run('policies', 'put', 'idle', '^temp', 'expires=100', '--vhost', 'shop')
  await run('policies', 'put', 'age', '', 'max-age=1s', '--vhost', 'shop')
  const queues = async () =>
    (await listAll<{ name: string; stats?: { ready: number } }>(api, '/amqp/queues?vhost=shop')).map(
      ({ name, stats }) => `${name} ${stats?.ready}`,
    )
  await eventually(async () => assert.deepEqual(await queues(), ['kept 1', 'log 0']))

  const closed = closeOf(connection)
  await assert.rejects(run('vhosts', 'delete', 'shop'), /amqp.virtual_hosts/)
  await run('config', 'set', 'amqp.virtual_hosts=other')
  assert.match(await closed, /320/)
  assert.match(await run('vhosts', 'list'), /shop +2 +closed/)
  await run('vhosts', 'update', 'shop')
  assert.equal(await drain(await openChannel(await connectAmqp({ url: `${node.url}/shop` })), 'kept'), 'a')
})

test('a backup and an export both carry policies and virtual hosts to another node', OPTIONS, async (context) => {
  const api = await ConnectorApi.login((await startAmqpNode(context, { settings })).process.httpPort)
  await api.ask('POST', '/amqp/definitions?vhost=shop', {
    vhosts: [{ name: 'shop', metadata: { description: 'The shop', tags: 'eu, test', default_queue_type: 'quorum' } }],
    queues: [{ name: 'typed' }, { name: 'classic', type: 'classic' }],
    policies: [
      { name: 'cap', pattern: '^(?!amq\\.).*', priority: 2, definition: { 'max-length': 3, 'federation-upstream-set': 'all' } },
      { name: 'unusable', pattern: '(a)\\1', priority: 1, definition: { 'max-length': 9 } },
      { name: 'overridden', pattern: '', definition: { 'max-length': 0 } },
    ],
    parameters: [{ component: 'operator_policy', name: 'cap', value: { pattern: 'classic', definition: { 'max-length': 2 } } }],
  })
  const stateOf = async (of: ConnectorApi) => [
    await listAll<{ name: string }>(of, '/amqp/policies?limit=9'),
    await listAll<{ name: string }>(of, '/amqp/vhosts?limit=9'),
    (await listAll<{ name: string; type: string }>(of, '/amqp/queues?limit=9')).map(({ name, type }) => ({ name: `${name} ${type}` })),
  ]
  const state = await stateOf(api)
  assert.deepEqual(
    state.flat().map(({ name }) => name),
    ['cap', 'cap', '/', 'shop', 'classic classic', 'typed quorum'],
  )

  const [file, directory] = [`${temporaryDirectory(context)}/node.backup`, temporaryDirectory(context)]
  await ctl(api.port, 'backup', file)
  assert.equal(await (await ServerProcess.run(['restore', file, '--set', `data_path=${directory}`])).exited, 0)
  const [restored, imported] = await Promise.all([startAmqpNode(context, { directory, settings }), startAmqpNode(context, { settings })])
  await (await ConnectorApi.login(imported.process.httpPort)).ask('POST', '/amqp/definitions', await api.ask('GET', '/amqp/definitions'))
  for (const node of [restored, imported]) {
    const copy = await ConnectorApi.login(node.process.httpPort)
    assert.deepEqual(await stateOf(copy), state)
    const channel = await openChannel(await connectAmqp({ url: `${node.url}/shop` }))
    for (const name of ['classic', 'typed']) await publish(channel, name, 'abcde')
    await copy.ask('PUT', '/amqp/policies/cap?vhost=shop', { pattern: 'classic', definition: { 'max-length': 1 } })
    assert.deepEqual([await drain(channel, 'classic'), await drain(channel, 'typed')], ['e', 'cde'])
  }
})

test('a policy and a deletion take effect although their node is killed', OPTIONS, async (context) => {
  const { brokers } = await startAmqpCluster(context, { settings })
  const [victim, second] = brokers
  const [api, other] = [await ConnectorApi.login(victim.process.httpPort), await ConnectorApi.login(second.process.httpPort)]
  const names = Array.from({ length: 1000 }, (_, at) => `q${at}`)
  await api.ask('POST', '/amqp/definitions', { queues: ['/', 'doomed'].flatMap((vhost) => names.map((name) => ({ vhost, name }))) })
  const channel = await openChannel(await connectAmqp(second))
  const sample = names.filter((_, at) => at % 100 === 0)
  for (const name of sample) await publish(channel, name, 'abc')

  const vhosts = () => listAll<{ name: string; state: string }>(other, '/amqp/vhosts?limit=9')
  const requests = Promise.allSettled([
    api.ask('PUT', '/amqp/policies/cap', { pattern: '', definition: { 'max-length': 2 } }),
    api.ask('DELETE', '/amqp/vhosts/doomed'),
  ])
  await until(async () => (await listAll(other, '/amqp/policies?limit=9')).length === 1 && (await vhosts())[1]?.state !== 'open')
  await victim.process.kill()
  await requests
  await eventually(async () => assert.equal((await vhosts()).length, 1), { timeoutMs: 120_000 })
  await victim.restart()
  const restarted = await openChannel(await connectAmqp(victim))
  for (const name of sample) assert.equal(await drain(restarted, name), 'bc')
  assert.equal((await listAll(other, '/amqp/queues?limit=1000')).length, names.length)
})
