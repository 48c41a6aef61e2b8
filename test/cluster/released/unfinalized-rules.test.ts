// SPDX-License-Identifier: Apache-2.0
// Rules, values and rollback risks across an upgrade from release 0.2.0.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { ctl } from '../amqp/admin-calls.ts'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { byTopic, publishAll, readStored, SETTINGS, startNode } from '../transform/transform-fixture.ts'
import { RELEASE_0_2_0, RELEASE_0_3_0 } from './commits.ts'
import { buildReleased } from './program.ts'

const RULE = { type: 'republish', filter: 'in', topic: 'out/new' }
const SPLIT = { ...RULE, each: 'payload', payload: '{"v":${payload}}' }
const TYPED = '[[connector]]\nname = "typed"\ntype = "republish"\nfilter = "in"\ntopic = "out/typed"\npayload_type = "json"\n'
const ADDED = [
  { payload_type: 'text' },
  { time_zone: 'UTC' },
  { where: 'math.round(payload.t) > 1' },
  { where: 'username == "ann"' },
  { each: 'payload.filter(x, x > 1).map(x, x)' },
  { decode: 'cbor' },
  { decode: 'sparkplug' },
  { filter: '$SYS/connections' },
]

const PREMATURE = /: 4\d\d .*once the upgrade is finalized/

const risksAt = async (api: ConnectorApi): Promise<readonly string[]> =>
  ((await api.ask('GET', '/cluster/upgrade')) as { rollbackRisks: string[] }).rollbackRisks.toSorted()

/** Resolves with the address of a server that closes every connection. */
async function closingServer(context: TestScope): Promise<string> {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  context.after(() => void server.close())
  await once(server, 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

function assertListed(risks: readonly string[], patterns: readonly RegExp[]): void {
  for (const pattern of patterns) assert.match(risks.join('\n'), pattern)
  assert.doesNotMatch(risks.join('\n'), /not examined/)
}

test('new kinds of rules wait for finalizing, and existing rules keep their meaning', async (context) => {
  const directory = temporaryDirectory(context)
  const released = await startNode(context, { directory, executable: buildReleased(RELEASE_0_2_0).executable })
  const existing = { ...SPLIT, topic: 'out/old', where: 'payload.exists(username, username > 0)' }
  await released.api.set('old', existing)
  for (const added of ADDED) await assert.rejects(released.api.set('new', { ...RULE, ...added }), /: 400 /)
  await publishAll(released.node.port, [['in', '[1]']])
  await released.api.until('old', ({ written }) => written === 1)
  await released.node.stop()

  const { node, api } = await startNode(context, { directory, config: TYPED })
  for (const added of [...ADDED, SPLIT])
    await assert.rejects(api.set('new', { ...RULE, ...added }), /: 409 .*once the upgrade is finalized/)
  await api.set('old', { ...existing, rate: 1000 })
  const { lastError } = await api.until('typed', ({ state }) => state === 'blocked')
  assert.match(lastError?.message ?? '', /payload_type is available once the upgrade is finalized/)
  await api.ask('POST', '/connectors/typed/pause')
  assertListed(await risksAt(api), [/'typed' in the configuration file .* payload_type/])
  await api.ask('POST', '/connectors/typed/resume')
  await publishAll(node.port, [['in', '[2]']])

  await api.ask('POST', '/cluster/finalize')
  await api.set('new', SPLIT)
  await publishAll(node.port, [['in', '[3]']])
  for (const [name, count] of Object.entries({ old: 3, typed: 2, new: 1 })) await api.until(name, ({ written }) => written === count)
  assert.deepEqual(byTopic(await readStored(api, 'out/#')), {
    'out/old': ['{"v":1}', '{"v":2}', '{"v":3}'],
    'out/typed': ['[2]', '[3]'],
    'out/new': ['{"v":[3]}'],
  })
})

test("an existing rule and its preview read times in the machine's zone, until the rule names one", async (context) => {
  const options = { directory: temporaryDirectory(context), environment: { TZ: 'Asia/Tokyo' } }
  const settings = { ...RULE, set: { at: 'int(timestamp(payload.at))' }, payload: '${fields.at}' }
  const payload = '{"at":"1970-01-01T10:00:00.000"}'
  const run = async ({ node, api }: Awaited<ReturnType<typeof startNode>>, count: number) => {
    await publishAll(node.port, [['in', payload]])
    await api.until('old', ({ written }) => written === count)
    return (await readStored(api, 'out/#')).at(-1)?.payload
  }
  const released = await startNode(context, { ...options, executable: buildReleased(RELEASE_0_2_0).executable })
  await released.api.set('old', settings)
  assert.equal(await run(released, 1), '3600')
  await released.node.stop()

  const upgraded = await startNode(context, options)
  const preview = async (body: object) =>
    JSON.stringify(await upgraded.api.ask('POST', '/connector-preview', { settings, last: 1, ...body }))
  assert.equal(await run(upgraded, 2), '3600')
  assert.match(upgraded.node.stderr, /set the connector's time_zone/)
  assert.match(await preview({ name: 'old' }), /"3600".*set the connector's time_zone/)
  assert.match(await preview({ name: 'old', settings: { ...settings, time_zone: 'UTC' } }), /"36000"/)
  assert.match(await preview({}), /no UTC offset/)
})

test('values that 0.2.0 rejects wait for finalizing, and those that 0.3.0 has stored are risks that block nothing', async (context) => {
  const directory = temporaryDirectory(context)
  const start = (commit?: string) => startNode(context, { directory, ...(commit && { executable: buildReleased(commit).executable }) })
  const change = (api: ConnectorApi, settings: object) => api.ask('PATCH', '/tenants/acme', { settings })
  const server = await closingServer(context)
  const link = { type: 'link', url: `ws://${server}/link`, username: 'site', password: 'secret', up: [{ filter: 'up/#' }] }
  const proxied = { ...link, proxy: `http://${server}` }
  await (await start(RELEASE_0_2_0)).node.stop()
  const lenient = await start(RELEASE_0_3_0)
  await change(lenient.api, { connector_hosts: ['db:5432'] })
  await lenient.api.set('old', proxied)
  await lenient.api.ask('POST', '/connectors/old/pause')
  await lenient.node.stop()

  const { node, api } = await start()
  for (const entry of ['db:1', '[fd00::1]', '10.0.0.0/8:80'])
    await assert.rejects(change(api, { connector_hosts: ['db:5432', entry] }), PREMATURE)
  await assert.rejects(api.set('new', proxied), PREMATURE)
  await assert.rejects(
    ctl(node.httpPort, 'config', 'set', 'tenant=[{"name":"b","connector_hosts":["db:1"]}]'),
    /once the upgrade is finalized/,
  )
  await change(api, { connections: 5, connector_hosts: ['db:5432', 'other'] })
  await api.set('old', { ...proxied, byte_rate: '1MiB' })
  assertListed(await risksAt(api), [/only with 0.2.0: tenant 'acme': "db:5432" in connector_hosts/, /'old' is rejected while it has proxy/])

  await change(api, { connector_hosts: ['db'] })
  await api.set('old', link)
  assert.deepEqual(await risksAt(api), [])
  await node.stop()
  const rolledBack = await start(RELEASE_0_2_0)
  await change(rolledBack.api, { connections: 6 })
  await rolledBack.node.stop()

  const final = await start()
  await final.api.ask('POST', '/cluster/finalize')
  await change(final.api, { connector_hosts: ['db:5432'] })
  await final.api.set('old', proxied)
})

test('a tenant has the same risks whether it runs, is suspended or was never used', async (context) => {
  const directory = temporaryDirectory(context)
  await (await startNode(context, { directory, executable: buildReleased(RELEASE_0_2_0).executable })).node.stop()
  const first = await startNode(context, { directory })
  const inTenant = (method: string, path: string, body: object) => first.api.ask(method, `${path}?tenant=acme`, body)
  for (const name of ['acme', 'unused']) await first.api.ask('PUT', `/tenants/${name}`, { settings: { stored_bytes: '20GiB' } })
  await inTenant('PUT', '/topic-settings/long', { settings: { filter: 'orders', max_age: '365d' } })
  await inTenant('PUT', '/topic-settings/removed', { settings: { filter: 'removed/#', max_age: '365d' } })
  await first.api.ask('DELETE', '/topic-settings/removed?tenant=acme')
  await inTenant('POST', '/kafka/topics', { name: 'orders' })
  await inTenant('POST', '/kafka/topics', { name: 'held', settings: { 'retention.ms': -1 } })
  await inTenant('PATCH', '/kafka/topics/held', { settings: { 'retention.ms': null } })
  for (const filter of ['before', 'after']) await inTenant('PUT', '/connectors/rule', { settings: { ...RULE, filter } })
  await inTenant('POST', '/publish', { topic: 'moved', payload: 'earlier', qos: 1 })
  await inTenant('PUT', '/topic-settings/moved', { settings: { filter: 'moved', storage: 'rocksdb' } })
  const running = await risksAt(first.api)
  assertListed(running, [
    /'acme': unread messages/,
    /'unused': unread messages/,
    /'acme': any messages of 'orders'/,
    /'acme': the Kafka topic 'orders'/,
    /'acme': the held change topics-/,
    /'acme': the held change kafka-held/,
    /'acme': the held change connector-/,
    /'acme': .*moved.* have changed their storage/,
  ])

  await first.api.ask('PUT', '/tenants/acme/suspend')
  await first.node.stop()
  const { api } = await startNode(context, { directory })
  assert.deepEqual(await risksAt(api), running)
  await api.ask('PATCH', '/tenants/acme', { settings: { stored_bytes: null } })
  assertListed(await risksAt(api), [/'acme': a change that is not recorded yet/])
})

test('a refusal of anonymous clients that has outlasted the users is a risk', async (context) => {
  const directory = temporaryDirectory(context)
  await (await startNode(context, { directory, executable: buildReleased(RELEASE_0_2_0).executable })).node.stop()
  const { api } = await startNode(context, { directory })
  await api.ask('POST', '/users', { username: 'ann', password: 'a long password', allowAnonymous: false })
  assert.deepEqual(await risksAt(api), [])
  await api.ask('DELETE', '/users/ann')
  assertListed(await risksAt(api), [/anonymous clients would be admitted/])
})

test("a suspended tenant's risks are listed by a meta-only node, and without a quorum", async (context) => {
  const settingsOf = (node: number) => [node === 3 ? 'roles=meta,broker,engine' : 'roles=meta']
  const cluster = await MetaCluster.start(context, { settings: SETTINGS, settingsOf, executable: buildReleased(RELEASE_0_2_0).executable })
  const apiOf = (node: number) => ConnectorApi.login(cluster.process(node).httpPort)
  const released = await apiOf(3)
  await released.ask('PUT', '/tenants/acme', {})
  await released.ask('PUT', '/topic-settings/long?tenant=acme', { settings: { filter: 'long/#', max_age: '365d' } })
  await released.ask('PUT', '/tenants/acme/suspend')
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).stop()))
  await Promise.all(cluster.nodes.map(async (node) => (await cluster.spawn(node)).untilReady()))

  const [metaOnly, engine] = [await apiOf(1), await apiOf(3)]
  await eventually(async () => assertListed(await risksAt(metaOnly), [/'acme': any messages of 'long\/#'.* \(node 3\)/]))
  for (const node of [1, 2]) await cluster.process(node).kill()
  const [unexamined, ...others] = await risksAt(engine)
  assert.match(unexamined ?? '', /^not examined: nodes 1, 2:/)
  assertListed(others, [/'acme': any messages of 'long/])
})

test('0.3.0 starts with a file whose sizes and durations are written as the listed risks advise', async (context) => {
  const directory = temporaryDirectory(context)
  const { executable } = buildReleased(RELEASE_0_3_0)
  await (await startNode(context, { directory, executable })).node.stop()
  const link = `type = "link"\nurl = "ws://${await closingServer(context)}/link"\nusername = "a"\npassword = "b"\nup = [{ filter = "up/#" }]`
  let config = `[[topic]]\nfilter = "a/#"\nmax_age = "1y"\n[[connector]]\nname = "slow"\n${link}\nbyte_rate = "10Mi"\n`

  const { node, api } = await startNode(context, { directory, config })
  const risks = await risksAt(api)
  assertListed(risks, [/topic\[\]\.max_age = "1y" is refused/, /'slow' in the configuration file: byte_rate = "10Mi" is refused/])
  await node.stop()

  for (const [, written = '', portable = ''] of risks.join('\n').matchAll(/(".*") is refused until it is written as (".*")/g))
    config = config.replace(written, portable)
  const rolledBack = await startNode(context, { directory, executable, config })
  assert.deepEqual(await risksAt(rolledBack.api), [])
})
