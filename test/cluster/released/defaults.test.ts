// SPDX-License-Identifier: Apache-2.0
// An installation of release 0.2.0 is upgraded, and adopts the current defaults.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { stringify } from 'smol-toml'
import { CREATE_ACLS } from '../../../src/protocol/kafka/security/acl-api.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { linkTo, SITE, untilLink } from '../link/link-fixture.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { chooseListeners, listenerSettings } from '../protocol-traffic.ts'
import { type DriverNode, KAFKA, MQTT } from '../rules/drivers.ts'
import { EXECUTABLE, freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { logIn, send } from '../tenants/http-caller.ts'
import { SETTINGS, startNode } from '../transform/transform-fixture.ts'
import { RELEASE_0_2_0 } from './commits.ts'
import { buildReleased } from './program.ts'

interface Entry {
  readonly name: string
  readonly affected: readonly string[]
}

const loginOf = (username: string) => ({ username, password: `password of ${username}` })
const userOf = (name: string, more: object = {}) => ({ user_name: name, password: loginOf(name).password, ...more })
const ANN_READS = { resourceType: 2, name: 'orders', patternType: 3, principal: 'User:ann', host: '*', operation: 3, permission: 3 }
const USERS = [userOf('root', { superuser: true }), userOf('ann'), userOf('bob')]

async function ctl({ httpPort }: ServerProcess, words: string) {
  const run = await ServerProcess.run(['ctl', ...words.split(' '), '--set', `http_port=${httpPort}`, '--set', `admin.password=${PASSWORD}`])
  return { code: await run.exited, stdout: run.stdout, stderr: run.stderr }
}

async function listed(api: DriverNode['api']): Promise<Record<string, readonly string[]>> {
  const { data } = (await api.ask('GET', '/cluster/defaults')) as { readonly data: readonly Entry[] }
  return Object.fromEntries(data.map(({ name, affected }) => [name, affected]))
}

async function publish(node: DriverNode, user: string, topic: string, value: string): Promise<void> {
  const client = await MQTT.connect(node, loginOf(user))
  await client.publish(topic, value).finally(() => client.close())
}

async function createAcl(node: DriverNode): Promise<void> {
  const { wire } = await KAFKA.connect(node, loginOf('root'))
  assert.equal((await wire.call(CREATE_ACLS, { acls: [ANN_READS] })).results[0]?.error, 0)
}

async function startSink(context: TestContext) {
  const bodies: string[] = []
  const server = createServer((request, response) => void text(request).then((body) => response.end(() => bodies.push(body))))
  context.after(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { bodies, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/` }
}

test('the former behaviours are listed, previewed and adopted, and stay so after a restart and a restore', async (context) => {
  const [ports, linkPort, sink] = [await chooseListeners(), await freePort(), await startSink(context)]
  const directory = temporaryDirectory(context)
  const config = stringify({
    security: { users: [...USERS, { user_name: SITE.username, password: SITE.password, link: true }] },
    listener: [{ name: 'scram', transport: 'ws', bind: '127.0.0.1', port: linkPort, authenticators: ['scram'] }],
    topic: [{ filter: 'ticks', max_age: '1s' }],
    archive: [{ name: 'cold', type: 'directory', path: temporaryDirectory(context), max_age: '30d' }],
    tenant: [{ name: 'fixed', byte_rate: '1MiB' }],
    kafka: { cluster_admins: ['root'], topic: [{ name: 'devices', filter: 'spBv1.0/#' }] },
  })
  const settings = [...listenerSettings(ports), 'engine.retention.check_interval=1s', 'engine.stripes=1']
  const start = async (executable = EXECUTABLE, at = directory) => {
    const { node: process, api } = await startNode(context, { directory: at, config, settings, executable })
    return { scope: context, process, api, ports, token: await logIn(process.httpPort, 'admin', PASSWORD) }
  }
  let node = await start(buildReleased(RELEASE_0_2_0).executable)
  const register = async (tenant: string, ...properties: readonly string[]): Promise<number> => {
    const schema = JSON.stringify({ type: 'object', properties: Object.fromEntries(properties.map((name) => [name, { type: 'string' }])) })
    const path = `/registry/subjects/reading/versions?tenant=${tenant}`
    return (await send(node.process.httpPort, node.token, 'POST', path, { schema, schemaType: 'JSON' })).status
  }
  const ticks = async () => (await (await KAFKA.connect(node, loginOf('root'))).subscribe('ticks')).values
  const csvOf = async (cell: string): Promise<string | undefined> => {
    await publish(node, 'root', 'cells', cell)
    return await until(() => sink.bodies.find((body) => body.endsWith(cell)))
  }

  const kafka = await KAFKA.connect(node, loginOf('root'))
  await createAcl(node)
  await KAFKA.createTopic(node, 'ticks')
  await kafka.publish('ticks', 'tick')
  await node.api.ask('POST', '/users', { ...loginOf('stored'), allowAnonymous: false })
  for (const name of ['acme', 'chosen']) await node.api.ask('PUT', `/tenants/${name}`, { settings: { stored_bytes: '1GiB' } })
  assert.equal(await register('acme', 'a'), 200)
  await node.api.set('csv', { type: 'http', filter: 'cells', url: sink.url, body: '${payload}', headers: { 'content-type': 'text/csv' } })
  await node.api.set('split', { type: 'republish', filter: 'in', topic: 'out', each: 'payload', payload: '${payload}' })
  await node.api.set('timed', { type: 'republish', filter: 'in', topic: 'out', where: 'int(timestamp(payload.at)) > 0' })
  assert.equal(await csvOf('=1'), '=1')
  await node.process.stop()

  node = await start()
  await node.api.ask('PATCH', '/tenants/chosen', { settings: { keep_unread: false, exact_max_bytes: false, count_all_bytes: false } })
  await node.api.ask('PUT', '/tenants/recent', { settings: { stored_bytes: '1GiB' } })
  const manual = {
    'tenant-count-all-bytes': ["tenant 'fixed' of the configuration file"],
    'each-payload': ["connector 'split'"],
    'connector-time-zone': ["connector 'timed'"],
    'scram-passwords': ["user 'stored'"],
    'sparkplug-order': ["Kafka view 'devices'"],
  }
  const all = {
    ...manual,
    'kafka-acl-scope': ["topic 'orders'"],
    'link-authenticators': ["listener 'scram'"],
    'kafka-max-age': ["Kafka topic 'ticks'"],
    'archive-max-age': ["archive 'cold'"],
    'json-schema-policy': ["subject 'reading' in tenant 'acme'"],
    'tenant-keep-unread': ["tenant 'acme'"],
    'tenant-count-all-bytes': ["tenant 'acme'", ...manual['tenant-count-all-bytes']],
    'tenant-exact-max-bytes': ["tenant 'acme'"],
    'csv-formulas': ["connector 'csv'"],
    'api-protections': [],
  }
  assert.deepEqual(await listed(node.api), { ...all, 'storage-changes': ["Kafka view 'devices'"] })
  await assert.rejects(node.api.ask('POST', '/cluster/defaults/adopt', { name: 'kafka-acl-scope' }), /409 .*once the upgrade is finalized/)
  await node.api.ask('POST', '/cluster/finalize')
  const edge = await startNode(context)
  await edge.api.set('cloud', { type: 'link', ...linkTo(linkPort) })

  await context.test('a preview says what would happen, and changes nothing', async () => {
    const { stdout } = await eventually(async () => {
      const preview = await ctl(node.process, 'cluster defaults adopt --all --dry-run')
      assert.match(preview.stdout, /Kafka topic 'ticks': retention falls from \w+ to 1s.*about 1 message/)
      return preview
    })
    context.diagnostic(stdout)
    assert.match(stdout, /topic 'orders': 'ann' can no longer publish in/)
    assert.match(stdout, /topic 'orders': .*'bob'.* can no longer publish or subscribe in/)
    assert.match(stdout, /the links of 'site7' can no longer log in with a password on the listener 'scram'/)
    assert.match(stdout, /a manual step remains for scram-passwords: Set the passwords again/)
    assert.deepEqual(await listed(node.api), all)
    await publish(node, 'bob', 'orders', 'accepted')
    assert.deepEqual([await ticks(), await csvOf('=2'), await register('acme', 'a', 'b')], [['tick'], '=2', 200])
    await untilLink(edge.api, ({ state }) => state === 'connected')
  })

  await context.test('adopting one leaves the others', async () => {
    const { code, stdout } = await ctl(node.process, 'cluster defaults adopt kafka-acl-scope --yes')
    assert.deepEqual([code, stdout], [0, 'kafka-acl-scope is adopted\n'])
    await assert.rejects(publish(node, 'bob', 'orders', 'refused'), MQTT.denial)
    const reader = await (await MQTT.connect(node, loginOf('ann'))).subscribe('orders')
    await publish(node, 'root', 'orders', 'for ann')
    await until(() => reader.values.includes('for ann'))
    assert.deepEqual([await ticks(), await register('acme', 'a', 'b', 'c')], [['tick'], 200])
  })

  const assertAdopted = async (cell: string): Promise<void> => {
    assert.deepEqual(await listed(node.api), manual)
    await assert.rejects(publish(node, 'bob', 'orders', 'refused'), MQTT.denial)
    assert.equal(await register('acme', 'a', 'b', 'c', 'd'), 409)
    await eventually(() => assert.rejects(ticks(), /error 1$/))
    await eventually(async () => assert.equal(await csvOf(`${cell}${sink.bodies.length}`).then((body) => body?.slice(0, 2)), "'="))
    const settingsOf = async (name: string) => ((await node.api.ask('GET', `/tenants/${name}`)) as { settings: object }).settings
    const switches = (value: boolean) => ({ stored_bytes: 2 ** 30, keep_unread: value, count_all_bytes: value, exact_max_bytes: value })
    assert.deepEqual([await settingsOf('acme'), await settingsOf('chosen')], [switches(true), switches(false)])
  }

  await context.test('adopting all reports the manual steps', async () => {
    const { code, stdout } = await ctl(node.process, 'cluster defaults adopt --all --yes')
    context.diagnostic(stdout)
    assert.equal(code, 0)
    assert.match(stdout, /tenant-count-all-bytes remains in part\n(.*\n){3} +step +Set count_all_bytes = true in/)
    assert.match(stdout, /each-payload remains\n(.*\n){3} +step +Write \$\{item\}/)
    await assertAdopted('=A')
    await edge.api.set('cloud', { type: 'link', ...linkTo(linkPort, { url: `ws://localhost:${linkPort}/link` }) })
    await untilLink(edge.api, ({ problem = '' }) => problem.includes('exclude passwords'))
    await edge.node.kill()
  })

  await context.test('a restart and a restore keep the adoptions', async () => {
    const [backup, restored] = [`${temporaryDirectory(context)}/backup`, temporaryDirectory(context)]
    assert.equal((await ctl(node.process, `backup ${backup}`)).code, 0)
    await node.process.kill()
    node = await start()
    await assertAdopted('=B')
    await node.process.kill()
    const restore = await ServerProcess.run(['restore', backup, '--config', `${directory}/config.toml`, '--set', `data_path=${restored}`])
    assert.equal(await restore.exited, 0, restore.stderr)
    node = await start(EXECUTABLE, restored)
    await assertAdopted('=C')
  })

  await context.test('the manual steps end the other behaviours', async () => {
    await node.api.ask('PUT', '/users/stored', { password: 'another password' })
    await node.api.set('split', { type: 'republish', filter: 'in', topic: 'out', each: 'payload', payload: '${item}' })
    await node.api.set('timed', {
      type: 'republish',
      filter: 'in',
      topic: 'out',
      where: 'int(timestamp(payload.at)) > 0',
      time_zone: 'UTC',
    })
    await node.api.ask('PUT', '/topic-settings/sparkplug', { settings: { filter: 'spBv1.0/#', order_by: [2, 4] } })
    await node.process.reload(config.replace('name = "fixed"', 'name = "fixed"\ncount_all_bytes = true'))
    await eventually(async () => assert.deepEqual(await listed(node.api), {}))
    assert.equal((await ctl(node.process, 'cluster defaults')).stdout, 'no former behaviour applies here\n')
  })
})

test('an adoption through a meta node reaches every broker', async (context) => {
  const listeners = [await chooseListeners(), await chooseListeners()] as const
  const settingsOf = (node: number) =>
    node === 3 ? ['roles=meta'] : ['roles=meta,engine,broker', ...listenerSettings(listeners[node === 1 ? 0 : 1])]
  const options = {
    settings: [...SETTINGS, 'engine.stripes=2'],
    settingsOf,
    config: stringify({ security: { users: USERS }, kafka: { cluster_admins: ['root'] } }),
  }
  const cluster = await MetaCluster.start(context, { ...options, executable: buildReleased(RELEASE_0_2_0).executable })
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).kill()))
  await Promise.all(cluster.nodes.map(async (node) => (await cluster.spawn(node)).untilReady()))
  const api = await ConnectorApi.login(cluster.process(3).httpPort)
  const brokers = listeners.map((ports, at) => ({ scope: context, process: cluster.process(at + 1), ports, api }))
  await createAcl(brokers[0] as DriverNode)
  assert.ok('storage-changes' in (await listed(api)))
  await eventually(() => api.ask('POST', '/cluster/finalize'))
  for (const broker of brokers) await publish(broker, 'bob', 'orders', 'accepted')

  await api.ask('POST', '/cluster/defaults/adopt', { all: true })

  for (const broker of brokers) {
    assert.deepEqual(Object.keys(await listed(await ConnectorApi.login(broker.process.httpPort))), ['memory-logs'])
    await eventually(() => assert.rejects(publish(broker, 'bob', 'orders', 'refused'), MQTT.denial))
  }
})
