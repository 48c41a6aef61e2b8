// SPDX-License-Identifier: Apache-2.0
// An installation that release 0.2.0 created is migrated: it becomes as safe as a new one, and keeps its data and its connectors' results.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { stringify } from 'smol-toml'
import { CREATE_ACLS } from '../../../src/protocol/kafka/security/acl-api.ts'
import { ctl } from '../amqp/admin-calls.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { linkTo, SITE, untilLink } from '../link/link-fixture.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { chooseListeners, listenerSettings } from '../protocol-traffic.ts'
import { type DriverNode, KAFKA, MQTT } from '../rules/drivers.ts'
import { EXECUTABLE, freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { logIn, send } from '../tenants/http-caller.ts'
import { publishAll, readStored, SETTINGS, startNode } from '../transform/transform-fixture.ts'
import { listing } from './data-listing.ts'
import { executableOf } from './history/releases.ts'

const ZONE = 'Asia/Kolkata'
const SPARKPLUG_TOPIC = 'spBv1.0/g/NDATA/n'
const EACH = { type: 'republish', filter: 'lists', topic: 'elements', each: 'payload', payload: '<${payload}>' }
const TIMED = { type: 'republish', filter: 'times', topic: 'late', where: 'timestamp(payload.at) == timestamp(1700000000)' }
const SHORT = { filter: 'ticks', max_age: '1s' }

const loginOf = (username: string) => ({ username, password: `password of ${username}` })
const userOf = (name: string, more: object = {}) => ({ user_name: name, password: loginOf(name).password, ...more })
const ANN_READS = { resourceType: 2, name: 'orders', patternType: 3, principal: 'User:ann', host: '*', operation: 3, permission: 3 }
const USERS = [userOf('root', { superuser: true }), userOf('ann'), userOf('bob')]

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

const payloadsOf = async ({ api }: Pick<DriverNode, 'api'>, topic: string, query?: string): Promise<readonly string[]> =>
  (await readStored(api as ConnectorApi, topic, query)).map(({ payload }) => payload)

/**
 * Retention runs for all logs at once, so it has spared what is left after an MQTT message with the same `max_age` has expired. In a
 * cluster that takes up to a minute, until the leader marks the message as applied to the retained messages.
 */
async function untilRetentionHasRun(node: DriverNode): Promise<void> {
  await publish(node, 'root', 'expiring', 'message')
  await until(async () => (await payloadsOf(node, 'expiring')).length === 0, { intervalMs: 200 })
}

test('a node is migrated although it is killed at every step, and so is its earlier backup', async (context) => {
  const [ports, linkPort, sink] = [await chooseListeners(), await freePort(), await startSink(context)]
  const [directory, backup] = [temporaryDirectory(context), `${temporaryDirectory(context)}/backup`]
  const config = stringify({
    security: { users: [...USERS, { user_name: SITE.username, password: SITE.password, link: true }] },
    listener: [{ name: 'scram', transport: 'ws', bind: '127.0.0.1', port: linkPort, authenticators: ['scram'] }],
    topic: [SHORT, { ...SHORT, filter: 'expiring' }],
    kafka: { cluster_admins: ['root'], topic: [{ name: 'devices', filter: 'spBv1.0/#' }] },
  })
  const settings = [...SETTINGS, ...listenerSettings(ports), 'engine.retention.check_interval=1s', 'engine.stripes=1']
  const options = { context, directory, config, settings, environment: { TZ: ZONE } }
  const start = async (executable = EXECUTABLE, at = directory) => {
    const { node: process, api } = await startNode(context, { ...options, directory: at, executable })
    return { scope: context, process, api, ports, token: await logIn(process.httpPort, 'admin', PASSWORD) }
  }
  let node = await start(executableOf('0.2.0'))
  const register = async (...properties: readonly string[]): Promise<number> => {
    const schema = JSON.stringify({ type: 'object', properties: Object.fromEntries(properties.map((name) => [name, { type: 'string' }])) })
    return (await send(node.process.httpPort, node.token, 'POST', '/registry/subjects/s/versions', { schema, schemaType: 'JSON' })).status
  }
  const valuesIn = async (topic: string, user = 'root') => (await (await KAFKA.connect(node, loginOf(user))).subscribe(topic)).values
  let round = 0
  /** The outputs of the three connectors for one input each. */
  const outputs = async () => {
    const [cell, list, time] = [`=${++round}`, `[${round}]`, `{"at":"2023-11-15T03:43:20.000","round":${round}}`]
    for (const [topic, payload] of Object.entries({ cells: cell, lists: list, times: time })) await publish(node, 'root', topic, payload)
    await eventually(async () => assert.equal((await payloadsOf(node, 'elements')).at(-1), `<${round}>`))
    await eventually(async () => assert.equal((await payloadsOf(node, 'late')).at(-1), time))
    return (await until(() => sink.bodies.find((body) => body.endsWith(cell)))).slice(0, -String(round).length)
  }
  const inTenant = (method: string, path: string, body: object) => node.api.ask(method, `${path}?tenant=acme`, body)

  await createAcl(node)
  await KAFKA.createTopic(node, 'ticks')
  await (await KAFKA.connect(node, loginOf('root'))).publish('ticks', 'tick')
  await publish(node, 'root', SPARKPLUG_TOPIC, 'old')
  await publish(node, 'bob', 'orders', 'accepted')
  await node.api.ask('PUT', '/tenants/acme', { settings: { stored_bytes: '1GiB', on_full: 'drop-oldest' } })
  await eventually(() => inTenant('POST', '/users', { ...loginOf('acme+eve'), username: 'eve' }))
  await inTenant('PUT', '/topic-settings/short', { settings: SHORT })
  await inTenant('POST', '/kafka/topics', { name: 'ticks', partitions: 1 })
  await (await KAFKA.connect(node, loginOf('acme+eve'))).publish('ticks', 'of acme')
  await node.api.ask('PUT', '/tenants/acme/suspend')
  await node.api.set('csv', { type: 'http', filter: 'cells', url: sink.url, body: '${payload}', headers: { 'content-type': 'text/csv' } })
  await node.api.set('each', EACH)
  await node.api.set('timed', TIMED)
  assert.deepEqual([await outputs(), await register('a'), await register('a', 'b')], ['=', 200, 200])
  const [view] = await valuesIn('devices')
  const taken = await ServerProcess.run(['ctl', 'backup', backup], executableOf('0.2.0'), {
    ROBUSTMQ_URL: `127.0.0.1:${node.process.httpPort}`,
    ROBUSTMQ_TOKEN: node.token.replace('Bearer ', ''),
  })
  assert.equal(await taken.exited, 0, taken.stderr)
  await node.process.kill()

  const assertMigrated = async (): Promise<void> => {
    await assert.rejects(publish(node, 'bob', 'orders', 'refused'), MQTT.denial)
    assert.deepEqual([await outputs(), await register('a', 'b', 'c')], ["'=", 409])
    const { settings: ofTenant } = (await node.api.ask('GET', '/tenants/acme')) as { settings: object }
    assert.deepEqual(ofTenant, { stored_bytes: 2 ** 30, on_full: 'drop-oldest', exact_max_bytes: false, count_all_bytes: false })
    await node.api.ask('DELETE', '/tenants/acme/suspend')
    await eventually(async () => assert.deepEqual(await valuesIn('ticks', 'acme+eve'), ['of acme']))
    await untilRetentionHasRun(node)
    assert.deepEqual([await valuesIn('ticks'), await valuesIn('ticks', 'acme+eve')], [['tick'], ['of acme']])
    assert.match(await ctl(node.process.httpPort, 'topics', 'explain', SPARKPLUG_TOPIC), /the default for Sparkplug/)
    await publish(node, 'root', SPARKPLUG_TOPIC, 'new')
    assert.deepEqual([await payloadsOf(node, SPARKPLUG_TOPIC), await valuesIn('devices')], [['old', 'new'], [view]])
  }

  for (const line of ['migrated a tenant', 'step=tenants', 'step=connectors', 'keeps its retention', 'step=sparkplug-order']) {
    const interrupted = await ServerProcess.spawn(options)
    await Promise.any([line, ' ready: '].map((words) => interrupted.untilWritten(words)))
    await interrupted.kill()
  }
  node = await start()
  await assertMigrated()

  await context.test("a link obeys its listener's authenticators", async () => {
    const edge = await startNode(context)
    await edge.api.set('cloud', { type: 'link', ...linkTo(linkPort) })
    await untilLink(edge.api, ({ problem = '' }) => problem.includes('exclude passwords'))
    await edge.node.kill()
  })

  await context.test('a max_age applies once the settings that kept the age are deleted, also after a restart', async () => {
    await node.api.ask('DELETE', '/topic-settings/kafka-age.ticks')
    const { data: held } = (await node.api.ask('GET', '/changes')) as { data: { id: string }[] }
    for (const { id } of held) await node.api.ask('POST', `/changes/${id}/confirm`)
    await node.process.kill()
    node = await start()
    await eventually(() => assert.rejects(valuesIn('ticks'), /error 1$/))
    await node.process.kill()
  })

  await context.test('the restored backup is migrated', async () => {
    const restored = temporaryDirectory(context)
    const options = ['--take-over', '--config', `${directory}/config.toml`, '--set', `data_path=${restored}`]
    const restore = await ServerProcess.run(['restore', backup, ...options])
    assert.equal(await restore.exited, 0, restore.stderr)
    node = await start(EXECUTABLE, restored)
    await assertMigrated()
  })
})

test('--check names the edits of a file while the earlier release runs, and a start without them changes nothing', async (context) => {
  const directory = temporaryDirectory(context)
  const configWith = (tenant: object, each: object, timed: object): string =>
    stringify({
      tenant: [{ name: 'acme', stored_bytes: '1GiB', ...tenant }],
      connector: [
        { name: 'each', ...EACH, ...each },
        { name: 'timed', ...TIMED, ...timed },
      ],
    })
  const [before, edited] = [configWith({}, {}, {}), configWith({ exact_max_bytes: false }, { payload: '<${item}>' }, { time_zone: ZONE })]
  const check = async (config: string, path = directory) => {
    const file = `${temporaryDirectory(context)}/robustmq.toml`
    writeFileSync(file, config)
    const run = await ServerProcess.run([file, '--check', '--set', `data_path=${path}`])
    return { code: await run.exited, stderr: run.stderr }
  }
  const EDITS = /'acme'.*exact_max_bytes = false.*'each'.*\$\{item\}.*'timed'.*time_zone = /s
  const useAll = async ({ node, api }: Awaited<ReturnType<typeof startNode>>, element: number): Promise<void> => {
    await eventually(() => api.ask('GET', '/users?tenant=acme'))
    await eventually(() => api.ask('PUT', '/topic-settings/any?tenant=acme', { settings: { filter: 'a', max_qos: 1 } }))
    await publishAll(node.port, [['lists', `[${element}]`]])
    await eventually(async () => assert.equal((await payloadsOf({ api }, 'elements')).at(-1), `<${element}>`))
  }
  const released = { directory, config: before, executable: executableOf('0.2.0') }
  const running = await startNode(context, released)
  await useAll(running, 1)

  await eventually(async () => assert.match((await check(before)).stderr, EDITS))
  assert.deepEqual([(await check(edited)).code, (await check(before, temporaryDirectory(context))).code], [0, 0])
  await running.node.kill()
  const data = listing(directory)
  assert.equal((await check(before)).code, 2)
  assert.deepEqual(listing(directory), data)

  const refused = await ServerProcess.spawn({ context, directory, config: before })
  assert.equal(await refused.exited, 2)
  assert.match(refused.stderr, EDITS)
  const again = await startNode(context, released)
  await useAll(again, 2)
  await again.node.kill()
  await useAll(await startNode(context, { directory, config: edited }), 3)
})

test('in a rolling upgrade, the nodes of the previous release switch too, and stay so after a rollback', async (context) => {
  const listeners = [await chooseListeners(), await chooseListeners(), await chooseListeners()]
  const cluster = await MetaCluster.start(context, {
    executable: executableOf('0.2.0'),
    settings: [...SETTINGS, 'roles=meta,engine,broker', 'engine.stripes=2', 'engine.retention.check_interval=1s'],
    settingsOf: (node) => listenerSettings(listeners[node - 1] ?? assert.fail()),
    config: stringify({
      security: { users: USERS },
      topic: [SHORT, { ...SHORT, filter: 'expiring' }],
      kafka: { cluster_admins: ['root'], topic: [{ name: 'devices', filter: 'spBv1.0/#' }] },
    }),
  })
  const at = async (node: number) => {
    const process = cluster.process(node)
    return { scope: context, process, ports: listeners[node - 1] ?? assert.fail(), api: await ConnectorApi.login(process.httpPort) }
  }
  const restart = async (node: number, release: '0.4.0' | 'today'): Promise<void> => {
    await cluster.process(node).kill()
    await (await cluster.spawn(node, undefined, executableOf(release))).untilReady()
  }
  const sent: string[] = []
  const publishEverywhere = async (): Promise<void> => {
    for (const node of cluster.nodes) {
      await publish(await at(node), 'root', SPARKPLUG_TOPIC, `message ${sent.length}`)
      sent.push(`message ${sent.length}`)
    }
  }
  await createAcl(await at(1))
  await KAFKA.createTopic(await at(1), 'ticks')
  await eventually(async () => (await KAFKA.connect(await at(1), loginOf('root'))).publish('ticks', 'tick'))
  await (await at(1)).api.set('each', EACH)
  await publishEverywhere()
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).kill()))
  await Promise.all(cluster.nodes.map((node) => restart(node, '0.4.0')))
  await eventually(async () => (await at(1)).api.ask('POST', '/cluster/finalize'))
  await until(() => cluster.nodes.some((node) => cluster.process(node).stderr.includes('Sparkplug topics stay in their stripes')))
  await publish(await at(2), 'bob', 'orders', 'accepted')
  await publishEverywhere()

  for (const [round, release] of (['today', '0.4.0', 'today'] as const).entries()) {
    await restart(1, release)
    await publishEverywhere()
    await eventually(async () => assert.match(JSON.stringify(await (await at(2)).api.ask('GET', '/handovers')), /"state":"ordered"/))
    await publishEverywhere()
    await publish(await at(3), 'root', 'lists', `[${round}]`)
    if (round === 2) await untilRetentionHasRun(await at(1))
    for (const node of await Promise.all(cluster.nodes.map(at))) {
      await eventually(() => assert.rejects(publish(node, 'bob', 'orders', 'refused'), MQTT.denial))
      await eventually(async () => assert.deepEqual(await payloadsOf(node, 'elements'), ['<0>', '<1>', '<2>'].slice(0, round + 1)))
      await eventually(async () =>
        assert.deepEqual([await payloadsOf(node, 'ticks'), await payloadsOf(node, SPARKPLUG_TOPIC)], [['tick'], sent]),
      )
    }
  }
})
