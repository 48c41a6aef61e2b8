// SPDX-License-Identifier: Apache-2.0
// What `ctl access` shows is what clients get, and a change of access does what its operator expects.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Effect } from '#contract/change/effect'
import { Client } from '../../conformance/harness/client.ts'
import { type ConnectFields, encodeConnect } from '../../conformance/harness/wire.ts'
import { finished } from '../../unit/roles/robustmq-process.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { ManagementClient } from '../amqp/management-client.ts'
import { RELEASE_0_3_0 } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const ANN = { userName: 'ann', password: 'a long password' }
const DENY = { order: 1, permission: 'deny', action: 'all', users: ['ann'], topics: ['plant/#'] }
const CLOSED = 'security.allow_anonymous = false'
const PROTECTED = { protected_from_deletion: true }
const OPERATOR = ADMIN_PASSWORD_SETTING.replace('admin.password=', 'admin:')

async function start(context: TestContext, executable?: string) {
  const [kafka, amqp, management] = [await freePort(), await freePort(), await freePort()]
  const settings = [ADMIN_PASSWORD_SETTING, `kafka.port=${kafka}`, `amqp.port=${amqp}`, `amqp.management_port=${management}`]
  const options = { context, directory: temporaryDirectory(context), settings, config: '' }
  const node = await ServerProcess.start({ ...options, ...(executable && { executable }) })
  await adminCall(node, 'POST', '/users', { username: ANN.userName, password: ANN.password, allowAnonymous: true })
  const restart = (config: string) => ServerProcess.start({ ...options, config, ports: node })
  return { node, restart, rabbitmq: new ManagementClient(management, OPERATOR) }
}

async function ctlOf(node: ServerProcess) {
  const { body } = await adminCall<{ secret: string }>(node, 'POST', '/api-keys', { name: 'tests', role: 'admin' })
  const environment = { ROBUSTMQ_URL: `http://127.0.0.1:${node.httpPort}`, ROBUSTMQ_TOKEN: `tests:${body.secret}` }
  return async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await finished(['ctl', ...words], environment)
    assert.equal(code, 0, stderr)
    return stdout
  }
}

async function logIn(node: ServerProcess, fields: ConnectFields = {}): Promise<Client | undefined> {
  const client = await Client.open(node.port)
  client.send(encodeConnect({ clientId: '', ...fields }))
  return (await client.next('connack')).reasonCode === 0 ? client : undefined
}

const effectsOf = async (node: ServerProcess, method: string, path: string, request?: object): Promise<readonly Effect[]> =>
  (await adminCall<{ effects: Effect[] }>(node, method, `${path}?dryRun=true`, request)).body.effects

test('ctl access names the setting and the rule that decide for real clients', async (context) => {
  const { node } = await start(context)
  const ctl = await ctlOf(node)
  await adminCall(node, 'PUT', '/rules/no-plant', DENY)
  assert.match(await ctl('access'), /^tcp +mqtt .*anyone without a user name; 1 built-in user +yes/m)
  const verdicts = await ctl('access', 'check', 'ann', 'publish', 'plant/1')
  assert.match(verdicts, /^mqtt +tcp +no +.*no-plant/m)
  assert.match(await ctl('access', 'check', '', 'publish', 'plant/1'), /^mqtt +tcp +yes +.*acl_default/m)
  const reasons = [
    await (await logIn(node, ANN))?.publish('plant/1', '', { qos: 1 }),
    await (await logIn(node))?.publish('plant/1', '', { qos: 1 }),
  ]
  assert.deepEqual(
    reasons.map((reason = 0xff) => reason < 0x80),
    [false, true],
  )

  await node.reload(CLOSED)
  assert.match(await ctl('anonymous'), /^tcp +no /m)
  assert.equal(await logIn(node), undefined)
  await node.reload('')
  assert.equal(await logIn(node), undefined, 'the stored acceptance does not return')
})

test('an installation that 0.3.0 created obeys the file, and refuses protections and withdraws passwords like a new one', async (context) => {
  const old = await start(context, buildReleased(RELEASE_0_3_0).executable)
  await old.node.reload(CLOSED)
  await old.node.stop()
  const node = await old.restart(CLOSED)
  assert.equal(await logIn(node), undefined)
  assert.equal(await old.rabbitmq.status('PUT /vhosts/shop', PROTECTED), 400)
  assert.ok(await logIn(node, ANN))
  await old.rabbitmq.ask('PUT /users/ann', { tags: '' })
  assert.equal(await logIn(node, ANN), undefined)
  await node.reload('')
  assert.equal(await logIn(node), undefined, 'the stored acceptance does not return')
})

test('a protection that cannot be applied is refused', async (context) => {
  const { node, rabbitmq } = await start(context)
  assert.equal(await rabbitmq.status('PUT /vhosts/shop', PROTECTED), 400)
  assert.equal(await rabbitmq.status('POST /definitions', { vhosts: [{ name: 'shop', metadata: PROTECTED }] }), 400)
  assert.equal(await rabbitmq.status('GET /vhosts/shop'), 404)
  const configure = async (body: object): Promise<number> => {
    const headers = { 'content-type': 'application/json', authorization: `Basic ${Buffer.from(OPERATOR).toString('base64')}` }
    return (await fetch(`http://127.0.0.1:${node.httpPort}/registry/config`, { method: 'PUT', headers, body: JSON.stringify(body) })).status
  }
  assert.equal(await configure({ compatibility: 'FULL', defaultRuleSet: { domainRules: [{ type: 'ENCRYPT' }] } }), 422)
  assert.equal(await configure({ compatibility: 'FULL', defaultRuleSet: { domainRules: [] } }), 200)
})

test('a user that is read and written back through the management API keeps its password', async (context) => {
  const { node, rabbitmq } = await start(context)
  await rabbitmq.ask('PUT /users/ann', await rabbitmq.ask('GET /users/ann'))
  assert.ok(await logIn(node, ANN))
  await rabbitmq.ask('PUT /users/ann', { password_hash: '', tags: '' })
  assert.equal(await logIn(node, ANN), undefined)
})

test('a subscription that is denied for a while gets its backlog afterwards, in order and across a kill', async (context) => {
  const { node, restart } = await start(context)
  const session = { ...ANN, clientId: 'erp', cleanStart: false, version: 4 } as const
  const resume = async (on: ServerProcess): Promise<Client> => {
    const client = await Client.open(on.port, 4)
    await client.connect(session)
    return client
  }
  const publish = (on: ServerProcess, topic: string, payload: string) => adminCall(on, 'POST', '/publish', { topic, payload, qos: 1 })
  const first = await resume(node)
  for (const filter of ['plant/#', 'office/#']) await first.subscribe(filter, 1)
  await first.disconnect()
  for (const payload of ['1', '2']) await publish(node, 'plant/1', payload)
  await publish(node, 'office/1', 'memo')
  assert.deepEqual(
    (await effectsOf(node, 'PUT', '/rules/brief', DENY)).map(({ kind }) => kind),
    ['backlog-loss'],
  )
  await adminCall(node, 'PUT', '/rules/brief', DENY)
  const denied = await resume(node)
  const memo = await denied.receive()
  assert.equal(String(memo.payload), 'memo')
  await denied.acknowledge(memo)
  await denied.disconnect()
  await node.stop()
  await (await restart('')).kill()

  const again = await restart('')
  await adminCall(again, 'DELETE', '/rules/brief')
  await publish(again, 'plant/1', '3')
  const allowed = await resume(again)
  assert.deepEqual(
    [await allowed.receive(), await allowed.receive(), await allowed.receive()].map(({ payload }) => String(payload)),
    ['1', '2', '3'],
  )
})

test('a reset counts the messages of partitions in which its group has not committed', async (context) => {
  const { node } = await start(context)
  await adminCall(node, 'POST', '/kafka/topics', { name: 'orders', partitions: 2 })
  await adminCall(node, 'POST', '/kafka/groups/audit/reset', { to: 'earliest', topic: 'orders', partitions: [0] })
  for (const partition of [0, 1, 1]) await adminCall(node, 'POST', '/kafka/topics/orders/messages', { partition, payload: 'x' })
  for (const to of ['latest', '2099-01-01T00:00:00Z'])
    assert.deepEqual((await effectsOf(node, 'POST', '/kafka/groups/audit/reset', { to }))[0]?.estimate, { messages: 3 })
})

test('a reload warns of a value of the file that a runtime setting hides', async (context) => {
  const { node } = await start(context)
  await adminCall(node, 'PATCH', '/config', { values: { 'security.acl_default': 'allow' } })
  await node.reload('security.acl_default = "deny"')
  await node.untilWritten('robustmq ctl config unset security.acl_default')
  assert.match(node.stderr, /security\.acl_default in .*config\.toml:1 has no effect/)
})
