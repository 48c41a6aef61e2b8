// SPDX-License-Identifier: Apache-2.0
// amqp.definitions_file, across restarts, edits of the file and changes in the cluster.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { listAll } from './admin-calls.ts'
import { type AmqpNode, connectAmqp, openChannel, startAmqpCluster, startAmqpNode, startAmqpSplit } from './amqp-nodes.ts'

const EXPORT = readFileSync(new URL('../../../../test/cluster/amqp/rabbitmq-4.2.5.definitions', import.meta.url), 'utf8')
const NAMES = ['changed', 'deleted', 'kept']
const ALL = { configure: '.*', write: '.*', read: '.*' }

/** Each version has other passwords and policies. */
const definitions = (version: number, queues: readonly object[] = []) => ({
  users: NAMES.map((name) => ({ name, password: `v${version}` })),
  permissions: [...NAMES.map((user) => ({ user, ...ALL })), { user: 'changed', vhost: 'deleted', ...ALL }],
  policies: NAMES.map((name) => ({ name, pattern: `^${name}$`, definition: { 'max-length': version } })),
  exchanges: NAMES.map((name) => ({ name, type: 'fanout' })),
  queues: [...NAMES.map((name) => ({ name })), { name: 'log', type: 'stream' }, { name: `v${version}`, vhost: 'deleted' }, ...queues],
  bindings: NAMES.map((key) => ({ source: 'amq.topic', destination: 'kept', destination_type: 'queue', routing_key: key })),
})

function definitionsFile(context: TestScope, initial: object | string) {
  const path = `${temporaryDirectory(context)}/definitions.json`
  const write = (content: object | string): void => writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content))
  write(initial)
  return { write, key: `amqp.definitions_file=${path}`, settings: [`amqp.definitions_file=${path}`, `admin.password=${PASSWORD}`] }
}

const apiOf = (node: AmqpNode): Promise<ConnectorApi> => ConnectorApi.login(node.process.httpPort)
const logIn = (node: AmqpNode, login: string) => connectAmqp({ url: `amqp://${login}@127.0.0.1:${node.amqpPort}` })

async function restart(node: AmqpNode): Promise<void> {
  await node.process.kill()
  await node.restart()
}

/** One line for each object. */
async function stateOf(node: AmqpNode): Promise<string> {
  const api = await apiOf(node)
  const replies = await Promise.all(['/amqp/definitions', '/users', '/amqp/permissions'].map((path) => api.ask('GET', path)))
  const objects = replies.flatMap((reply) => Object.values(reply as object).flat())
  return objects
    .map((object) => JSON.stringify(object))
    .sort()
    .join('\n')
}

async function limitsOf(node: AmqpNode): Promise<readonly string[]> {
  const policies = await listAll<{ name: string; definition: object }>(await apiOf(node), '/amqp/policies?vhost=/')
  return policies.map(({ name, definition }) => `${name} ${Object.values(definition)}`)
}

async function changeAndDelete(node: AmqpNode): Promise<void> {
  const channel = await openChannel(await logIn(node, 'kept:v1'))
  await channel.unbindQueue('kept', 'amq.topic', 'deleted')
  await channel.deleteQueue('changed')
  await channel.assertQueue('changed', { messageTtl: 5 })
  const api = await apiOf(node)
  for (const kind of ['amqp/queues', 'amqp/exchanges', 'amqp/policies', 'amqp/vhosts', 'users']) await api.ask('DELETE', `/${kind}/deleted`)
  await api.ask('PUT', '/amqp/policies/changed', { pattern: 'x', definition: { 'max-length': 99 } })
  await api.ask('PUT', '/users/changed', { password: 'rotated' })
}

test('a standalone node', async (context) => {
  const { write, key, settings } = definitionsFile(context, definitions(1))
  const node = await startAmqpNode(context, { settings })

  await context.test('a restart undoes no change or deletion, whatever the order of the entries', async () => {
    await changeAndDelete(node)
    const before = await stateOf(node)
    write(Object.fromEntries(Object.entries(definitions(1)).map(([section, entries]) => [section, entries.toReversed()])))
    await restart(node)
    assert.equal(await stateOf(node), before)
    assert.doesNotMatch(node.process.stderr, /not imported/)
  })

  await context.test('an edited file adds objects, and updates only those that nobody has changed', async () => {
    const api = await apiOf(node)
    await api.ask('POST', '/amqp/queues', { name: 'own', arguments: { 'x-max-length': 5 } })
    await api.ask('PUT', '/amqp/policies/own', { pattern: 'x', definition: { 'max-length': 5 } })
    const edited = definitions(2, [{ name: 'added' }, { name: 'own' }])
    write({ ...edited, policies: [...edited.policies, { ...edited.policies[0], name: 'own' }] })
    await restart(node)
    assert.deepEqual(await limitsOf(node), ['changed 99', 'kept 2', 'own 5'])
    assert.doesNotMatch(await stateOf(node), /deleted/)
    for (const login of ['kept:v2', 'changed:rotated']) await (await openChannel(await logIn(node, login))).checkQueue('added')
    for (const login of ['kept:v1', 'changed:v2', 'deleted:v2']) await assert.rejects(logIn(node, login), /ACCESS.REFUSED/)
    for (const warning of [/user 'changed'.*changed or deleted/, /queue 'own'.*other settings/, /queue 'v2'.*virtual host was deleted/])
      assert.match(node.process.stderr, warning)
  })

  await context.test('an invalid entry is named by its position, and nothing is imported', async () => {
    write(definitions(3, [{ name: 'good' }, { name: 'bad', arguments: { 'x-max-length': -1 } }]))
    await assert.rejects(restart(node), /ended with 2.*definitions\.json:\d+: queues\[6\]: .*x-max-length/s)
    write(definitions(1))
    await restart(node)
    assert.doesNotMatch(await stateOf(node), /good|deleted/)
    assert.deepEqual(await limitsOf(node), ['changed 99', 'kept 1', 'own 5'])
  })

  await context.test('--check reads the file', async () => {
    write({ queues: [{}] })
    const check = await ServerProcess.run(['--check', '--set', key])
    assert.equal(await check.exited, 2)
    assert.match(check.stderr, /definitions\.json:\d+: queues\[0\]\.name/)
  })
})

test('three nodes', async (context) => {
  const { write, settings } = definitionsFile(context, definitions(1))
  const { brokers } = await startAmqpCluster(context, { settings })
  const [first, second, third] = brokers

  await context.test('one of them imports the file, and none undoes a change', async () => {
    assert.equal(brokers.filter(({ process }) => /loaded the definitions.*created=[1-9]/.test(process.stderr)).length, 1)
    await changeAndDelete(first)
    const before = await stateOf(first)
    await Promise.all(brokers.map(restart))
    for (const node of brokers) assert.equal(await stateOf(node), before)
  })

  await context.test('a node with an outdated file does not undo an edit', async () => {
    write(definitions(2))
    await restart(first)
    write(definitions(1))
    await restart(second)
    assert.deepEqual(await limitsOf(second), ['changed 99', 'kept 2'])
    assert.match(second.process.stderr, /policy 'kept'.*later version/)
  })

  await context.test('another node completes the load of one that is killed', async () => {
    const queues = Array.from({ length: 1000 }, (_, index) => ({ name: `many-${index}` }))
    write(definitions(2, queues))
    const api = await apiOf(third)
    const loading = restart(first).catch(() => undefined)
    await until(() => api.ask('GET', '/amqp/queues/many-0').catch(() => undefined))
    await first.process.kill()
    await loading
    await restart(second)
    const state = await stateOf(second)
    assert.equal(state.match(/many-/g)?.length, queues.length)
    assert.doesNotMatch(state, /deleted/)
  })
})

test("broker-only nodes load RabbitMQ's export, saved on Windows and larger than other files may be", async (context) => {
  const { settings } = definitionsFile(context, `\ufeff${EXPORT}${'\r\n'.repeat(1_000_000)}`)
  const { brokers } = await startAmqpSplit(context, { settings }, { founders: ['meta,engine'] })
  for (const broker of brokers) assert.equal((await listAll(await apiOf(broker), '/amqp/queues?limit=9')).length, 6)
})
