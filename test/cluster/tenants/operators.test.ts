// SPDX-License-Identifier: Apache-2.0
// The operators and API keys of tenants, the HTTP APIs that follow them, and the commands that manage tenants.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { it } from 'node:test'
import { generate } from 'mqtt-packet'
import { WebSocket } from 'ws'
import { launch } from '../../unit/roles/robustmq-process.ts'
import { PASSWORD as ADMIN_PASSWORD, ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { IdentityProvider } from '../sso/identity-provider.ts'
import { beginLogin, call, finishLogin, manualConfig, signIn } from '../sso/sso-nodes.ts'
import { basic, logIn, open, send } from './http-caller.ts'
import { TenantFixture } from './tenant-fixture.ts'

const PASSWORD = 'password of bo'

async function ctl(port: number, authorization: string, ...words: readonly string[]) {
  const run = launch(['ctl', ...words], { ROBUSTMQ_URL: `http://127.0.0.1:${port}`, ROBUSTMQ_TOKEN: authorization.replace('Bearer ', '') })
  run.child.stdin?.end(`${PASSWORD}\n`)
  return { code: await run.exited, output: run.stdout + run.stderr }
}

async function json<Reply = { readonly data: readonly Readonly<Record<string, string>>[] }>(
  ...request: Parameters<typeof send>
): Promise<Reply> {
  const { status, text } = await send(...request)
  assert.ok(status < 300, `${request[2]} ${request[3]}: ${status} ${text}`)
  return JSON.parse(text || '{}')
}

const statusOf = async (...request: Parameters<typeof send>): Promise<number> => (await send(...request)).status

it('ctl creates, suspends and deletes a tenant, whose operators and keys follow it, all through a meta-only node', async (context) => {
  const settings = [`admin.password=${ADMIN_PASSWORD}`, 'engine.stripes=1', 'engine.default_replicas=1']
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine,broker'] }, { settings })
  const [port, brokerPort] = [cluster.process(1).httpPort, cluster.process(2).httpPort]
  const admin = await logIn(port, 'admin', ADMIN_PASSWORD)
  const done = async (...words: readonly string[]): Promise<string> => {
    const { code, output } = await ctl(port, admin, ...words)
    assert.equal(code, 0, output)
    return output
  }
  await done('tenants', 'update', 'acme', 'connections=5000', 'byte_rate=10MiB', 'connector_hosts=db.acme.example,10.1.0.0/16')
  const changed = JSON.parse(await done('tenants', 'update', 'acme', 'connections=unlimited', '-o', 'json'))
  assert.deepEqual(changed.settings, { byte_rate: 10 * 2 ** 20, connector_hosts: ['db.acme.example', '10.1.0.0/16'] })
  await done('operators', 'create', 'bo', 'admin', '--tenant', 'acme')
  await done('--tenant', 'acme', 'users', 'create', 'ann')
  assert.match((await ctl(port, admin, 'operators', 'create', 'al', 'admin', '--tenant', 'default')).output, /leave the tenant out/)
  assert.match((await ctl(port, admin, 'config', '--tenant', 'acme')).output, /leave --tenant out/)
  await json(port, admin, 'PUT', '/api/v1/tenants/other', {})
  await json(port, admin, 'POST', '/api/v1/operators?tenant=other', { username: 'bo', password: 'another password', role: 'viewer' })

  assert.equal(await statusOf(port, undefined, 'POST', '/api/v1/login', { username: 'bo', password: PASSWORD }), 401)
  const bo = await logIn(port, 'acme+bo', PASSWORD)
  const otherBo = await logIn(port, 'other+bo', 'another password')
  const { name, secret } = await json<{ name: string; secret: string }>(port, bo, 'POST', '/api/v1/api-keys', {
    name: 'ci',
    role: 'viewer',
  })
  const key = basic(name, secret)
  const namesAt = async (at: number, caller: string, path: string) =>
    (await json(at, caller, 'GET', `/api/v1/${path}`)).data.map((row) => row['username'])
  for (const at of [port, brokerPort]) {
    await eventually(async () => assert.deepEqual(await namesAt(at, key, 'tenants'), [undefined]))
    assert.deepEqual(
      [await namesAt(at, bo, 'users'), await namesAt(at, bo, 'operators'), await namesAt(at, admin, 'operators')],
      [['ann'], ['bo'], ['admin']],
    )
    assert.deepEqual([await statusOf(at, bo, 'GET', '/api/v1/nodes'), await statusOf(at, bo, 'GET', '/api/v1/topic-settings')], [403, 200])
  }
  assert.equal(await statusOf(port, admin, 'DELETE', '/api/v1/operators/admin'), 409)
  await eventually(async () => {
    const lines = (await json(port, bo, 'GET', '/api/v1/audit')).data.map(({ tenant, actor, action }) => `${tenant}, ${actor}, ${action}`)
    assert.deepEqual(lines.filter((line) => !/GET|login/.test(line)).sort(), [
      'acme, acme+bo, POST /api-keys',
      'acme, admin, PATCH /tenants/{name}',
      'acme, admin, POST /operators',
      'acme, admin, POST /users',
    ])
  })

  const stream = await open(port, bo, 'GET', '/api/v1/events')
  assert.equal(stream.status, 200)
  await done('tenants', 'suspend', 'acme')
  await stream.text()
  const statuses = (at: number) => Promise.all([bo, key, otherBo].map((caller) => statusOf(at, caller, 'GET', '/api/v1/me')))
  for (const at of [port, brokerPort]) await eventually(async () => assert.deepEqual(await statuses(at), [401, 401, 200]))
  await done('tenants', 'resume', 'acme')
  await eventually(async () => assert.deepEqual(await statuses(port), [200, 200, 200]))

  assert.match(await done('tenants', 'usage', 'acme'), /^byte_rate +0 +10,?485,?760 +0$/m)
  assert.equal((await ctl(port, admin, 'tenants', 'delete', 'acme')).code, 2)
  assert.match(await done('tenants', 'delete', 'acme', '--dry-run'), /stored_bytes.*dry run/s)
  assert.match(await done('tenants', 'delete', 'acme', '--confirm', 'acme'), /tenant acme is erased/)
  assert.doesNotMatch(await done('tenants'), /acme/)
  await json(port, admin, 'PUT', '/api/v1/tenants/acme', {})
  await json(port, admin, 'POST', '/api/v1/operators?tenant=acme', { username: 'bo', password: PASSWORD, role: 'admin' })
  assert.deepEqual(await statuses(port), [401, 401, 200])
  const newBo = await logIn(port, 'acme+bo', PASSWORD)
  assert.doesNotMatch((await send(port, newBo, 'GET', '/api/v1/audit')).text, /api-keys|users/)
  const leaving = await logIn(port, 'acme+bo', PASSWORD)
  await json(port, leaving, 'POST', '/api/v1/logout')
  await eventually(async () => assert.equal(await statusOf(brokerPort, leaving, 'GET', '/api/v1/me'), 401))
  await json(port, newBo, 'PUT', '/api/v1/me/password', { oldPassword: PASSWORD, newPassword: 'a new password' })
  await logIn(port, 'acme+bo', 'a new password')
})

it('/ingest, /registry, the management API and the MQTT tunnel follow the caller', async (context) => {
  const [managementPort, wsPort] = [await freePort(), await freePort()]
  const settings = [`amqp.management_port=${managementPort}`, `mqtt.ws_port=${wsPort}`, 'admin.registry_open=register']
  const fixture = await TenantFixture.start(context, { settings })
  const port = fixture.at().process.httpPort
  const api = await ConnectorApi.login(port)
  await fixture.setTenant('acme')
  const ann = await fixture.createUser('acme', 'ann', { tags: ['administrator'] })
  await api.ask('POST', '/operators?tenant=acme', { username: 'bo', password: PASSWORD, role: 'admin' })
  const bo = await logIn(port, 'acme+bo', PASSWORD)

  const archived = { settings: { filter: '#', archive: 'cold' } }
  assert.equal(await statusOf(port, bo, 'PUT', '/api/v1/topic-settings/all', archived), 400)

  const hook = { type: 'http-source', topic: 'in', keys: ['device'], secret: 'the secret of the webhook' }
  await json(port, bo, 'PUT', '/api/v1/connectors/hook', { settings: hook })
  await api.set('hook', { type: 'http-source', topic: 'in' })
  const created = await json<{ name: string; secret: string }>(port, bo, 'POST', '/api/v1/api-keys', { name: 'device', role: 'ingest' })
  const [device, ofCluster] = [basic(created.name, created.secret), basic('device', await api.createKey('device', 'ingest'))]
  await eventually(async () => assert.equal(await statusOf(port, device, 'POST', '/ingest/hook', 1), 204))
  const signed = { method: 'POST', headers: { 'x-gitlab-token': hook.secret }, body: '2' }
  assert.equal((await fetch(`http://127.0.0.1:${port}/ingest/acme+hook`, signed)).status, 204)
  const refused = [
    [ofCluster, 'acme+hook'],
    [undefined, 'acme+hook'],
    [undefined, 'absent+hook'],
    [device, 'default+hook'],
  ] as const
  assert.deepEqual(
    await Promise.all(refused.map(([caller, name]) => statusOf(port, caller, 'POST', `/ingest/${name}`, 3))),
    [401, 401, 401, 404],
  )
  assert.deepEqual((await json(port, bo, 'GET', '/api/v1/messages?topic=in')).data.map(({ payload }) => payload).sort(), ['1', '2'])
  assert.deepEqual(((await api.ask('GET', '/messages?topic=in')) as { data: unknown }).data, [])

  await json(port, basic('acme+bo', PASSWORD), 'POST', '/registry/subjects/own/versions', { schema: '"string"' })
  assert.deepEqual(
    [await json(port, bo, 'GET', '/registry/subjects'), await json(port, undefined, 'GET', '/registry/subjects')],
    [['own'], []],
  )
  assert.equal(await statusOf(port, undefined, 'GET', '/registry/subjects?tenant=acme'), 401)

  await json(managementPort, basic(ann.username, ann.password), 'PUT', '/api/queues/%2F/jobs', { durable: true })
  const queuesOf = async (caller: string) =>
    (await json<readonly { name: string }[]>(managementPort, caller, 'GET', '/api/queues')).map(({ name }) => name)
  assert.deepEqual([await queuesOf(bo), await queuesOf(basic('admin', ADMIN_PASSWORD))], [['jobs'], []])
  assert.doesNotMatch((await send(managementPort, bo, 'GET', '/api/overview')).text, /ip_address/)
  await eventually(async () => {
    const apis = (await json(port, bo, 'GET', '/api/v1/audit')).data.map((entry) => `${entry['api']} ${entry['target']}`)
    assert.deepEqual(apis.filter((line) => !line.startsWith('admin')).sort(), [
      'rabbitmq /queues///jobs',
      'registry /subjects/own/versions',
    ])
  })

  const connackThroughTunnel = async (login: object): Promise<string> => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}/mqtt`, ['mqtt', bo.replace('Bearer ', 'token.')])
    context.after(() => socket.terminate())
    await once(socket, 'open')
    const packet = generate({ cmd: 'connect', clientId: 'console', ...login })
    for (const part of [packet.subarray(0, 5), packet.subarray(5)]) socket.send(part)
    return await Promise.race([
      once(socket, 'message').then(([bytes]) => bytes.toString('hex')),
      once(socket, 'close').then(() => 'closed'),
    ])
  }
  assert.equal(await connackThroughTunnel({ username: ann.username, password: Buffer.from(ann.password) }), '20020000')
  assert.deepEqual([await connackThroughTunnel({}), await connackThroughTunnel({ username: 'ann' })], ['closed', 'closed'])

  await api.ask('PUT', '/tenants/acme/suspend')
  assert.deepEqual(
    await Promise.all([bo, basic(ann.username, ann.password)].map((caller) => statusOf(managementPort, caller, 'GET', '/api/queues'))),
    [401, 401],
  )
})

it('a role of single sign-on that names a tenant confines the session to that tenant', async (context) => {
  const issuer = await IdentityProvider.plan(context)
  const config = manualConfig(context, issuer).replace('role = "admin"', 'role = "admin", tenant = "acme"')
  const node = await ServerProcess.start({
    directory: temporaryDirectory(context),
    config,
    settings: [`admin.password=${ADMIN_PASSWORD}`],
    context,
  })
  const api = await ConnectorApi.login(node.httpPort)
  await issuer.start()
  const refused = await finishLogin(node, await beginLogin(node, issuer, 'bob'))
  assert.deepEqual([refused.status, refused.body.detail], [403, "the tenant 'acme' is suspended or does not exist"])
  await api.ask('PUT', '/tenants/acme', {})
  const revoked = await signIn(node, issuer, 'bob')
  assert.match(JSON.stringify(await api.ask('GET', '/sso-sessions')), /"name":"acme\+bob"/)
  await api.ask('DELETE', `/sso-sessions/${encodeURIComponent('sso acme+bob')}`)
  assert.equal((await call(node, 'GET', '/me', { token: revoked })).status, 401)
  const token = await signIn(node, issuer, 'bob')
  const statuses = () =>
    Promise.all(['/users', '/nodes', '/sso-sessions'].map(async (path) => (await call(node, 'GET', path, { token })).status))
  assert.equal((await call(node, 'GET', '/me', { token })).body.name, 'sso acme+bob')
  assert.deepEqual(await statuses(), [200, 403, 403])
  await api.ask('DELETE', '/tenants/acme?confirm=acme')
  await api.ask('PUT', '/tenants/acme', {})
  assert.deepEqual(await statuses(), [401, 401, 401])
})
