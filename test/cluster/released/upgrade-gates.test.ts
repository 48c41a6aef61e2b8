// SPDX-License-Identifier: Apache-2.0
// What the previous release would misread is refused during a rolling upgrade, and then works on the data that the release has left.
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { connect, connectAsync } from 'mqtt'
import { SPLIT_KINDS } from '#contract/client/cluster/group-split'
import { PROGRAM_VERSION } from '#meta'
import { ctl } from '../amqp/admin-calls.ts'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { bodiesOf, consume, publish } from '../amqp/interop-clients.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { CLIENT_ID, CLIENT_SECRET, IdentityProvider } from '../sso/identity-provider.ts'
import { signIn, statusOf } from '../sso/sso-nodes.ts'
import { ROLLING_UPGRADE_FROM } from './commits.ts'
import { buildReleased } from './program.ts'

const GATED: readonly (readonly [path: string, body: object])[] = [
  ['/amqp/policies/cap', { pattern: '^capped$', definition: { 'max-length': 2 } }],
  ['/amqp/vhosts/shop', {}],
  ['/amqp/permissions/ann', { configure: '.*', write: '.*', read: '.*' }],
  ['/users/ann', { password: 'secret of ann', signingKey: true }],
  ['/rules/guests', { permission: 'deny', action: 'all', groups: ['guests'] }],
  ['/topic-settings/lake', { settings: { filter: 'lake/#', storage: 'external', archive: 'lake' } }],
  ['/topic-settings/once', { settings: { filter: 'once/#', replicas: 1, copies: 1 } }],
  ['/topic-settings/capped', { settings: { filter: 'capped/#', max_qos: 1 } }],
]
const TOPICS = ['lake/a', 'once/a', 'plain/a']

test('new features wait for the last node, and then apply to existing queues and topics', async (context) => {
  const { executable } = buildReleased(ROLLING_UPGRADE_FROM[0] as string)
  const [ports, store] = [[await freePort(), await freePort(), await freePort()], temporaryDirectory(context)]
  const archive = `archive=${JSON.stringify([{ name: 'lake', type: 'directory', path: store }])}`
  const issuer = await IdentityProvider.plan(context)
  await issuer.start()
  /** The release does not know these keys. */
  let oidc: readonly string[] = []
  const settingsOf = (node: number) => [
    'roles=meta,broker,engine',
    `amqp.port=${ports[node - 1]}`,
    `admin.password=${PASSWORD}`,
    archive,
    ...oidc,
  ]
  const cluster = await MetaCluster.start(context, { settingsOf, executable })
  const channelAt = async (node: number) => openChannel(await connectAmqp(endpointAt(ports[node - 1] as number)))
  const upgrade = async (node: number): Promise<void> => {
    await cluster.process(node).stop()
    await (await cluster.spawn(node)).untilReady()
  }
  const mqttAt = (node: number, options = {}) => connectAsync({ port: cluster.process(node).port, reconnectPeriod: 0, ...options })
  const publishAll = async (node: number, payload: string): Promise<void> => {
    const client = await mqttAt(node)
    for (const topic of TOPICS) await client.publishAsync(topic, payload, { qos: 1 })
    await client.endAsync()
  }
  const old = await channelAt(3)
  await old.assertQueue('capped')
  await old.assertQueue('ranked', { arguments: { 'x-queue-type': 'quorum' } })
  for (const body of ['1', '2', '3']) await publish(old, '', 'capped', body)
  await publish(old, '', 'ranked', 'old')
  const reader = { clientId: 'reader', clean: false }
  const leaving = await mqttAt(3, reader)
  await leaving.subscribeAsync('+/a', { qos: 1 })
  await leaving.endAsync()
  await publishAll(3, 'before')

  const keys = {
    issuer: issuer.url,
    client_id: CLIENT_ID,
    client_secret: CLIENT_SECRET,
    public_url: 'http://127.0.0.1',
    groups_claim: 'realm_access.roles',
    roles: '[{"group": "ops", "role": "viewer"}]',
  }
  oidc = Object.entries(keys).map(([key, value]) => `admin.oidc.${key}=${value}`)
  await upgrade(1)
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await api.ask('POST', '/users', { username: 'ann', password: 'secret of ann', allowAnonymous: true })
  for (const [path, body] of GATED) await assert.rejects(api.ask('PUT', path, body), /upgrade/, path)
  await assert.rejects(api.ask('POST', '/sso/start'), /upgraded/)
  for (const kind of SPLIT_KINDS) await assert.rejects(api.ask('POST', '/splits', { kind, to: 8 }), /409 .*upgrade every node/, kind)
  await eventually(async () => (await mqttAt(3, { username: 'ann', password: 'secret of ann' })).endAsync())
  await api.ask('PUT', '/users/ann', { superuser: false })
  await publishAll(1, 'during')

  await upgrade(2)
  await upgrade(3)
  for (const node of cluster.nodes)
    await eventually(async () => assert.equal((await cluster.admin(node).members()).clusterVersion, PROGRAM_VERSION))
  for (const [path, body] of GATED) await api.ask('PUT', path, body)
  assert.equal(await statusOf(cluster.process(3), await signIn(cluster.process(1), issuer, 'ann')), 200)
  for (const [kind, to] of Object.entries({ data: 2, offset: 2, stripes: 8 }))
    await ctl(cluster.process(1).httpPort, 'cluster', 'split', kind, '--to', String(to))
  await publishAll(1, 'after')
  assert.ok(readdirSync(store).includes('intake'))
  const received: string[] = []
  const resumed = connect({ port: cluster.process(2).port, reconnectPeriod: 0, ...reader })
  context.after(() => void resumed.end(true))
  resumed.on('message', (topic, payload) => received.push(`${topic} ${payload}`))
  const expected = TOPICS.flatMap((topic) => ['after', 'before', 'during'].map((payload) => `${topic} ${payload}`))
  await eventually(() => assert.deepEqual(received.toSorted(), expected))

  const channel = await openChannel(await connectAmqp({ url: `amqp://ann:secret%20of%20ann@127.0.0.1:${ports[1]}` }))
  assert.deepEqual(bodiesOf(await (await consume(channel, 'capped')).atLeast(2)), ['2', '3'])
  await publish(channel, '', 'ranked', 'normal')
  await publish(channel, '', 'ranked', 'high', { priority: 9 })
  const ranked = bodiesOf(await (await consume(channel, 'ranked')).atLeast(3))
  assert.deepEqual([ranked.toSorted(), ranked.at(-1)], [['high', 'normal', 'old'], 'normal'])
})
