// SPDX-License-Identifier: Apache-2.0
// Changes of logins, users and tenants on a real node: what they leave open, also after a restart, and what they record.
import assert from 'node:assert/strict'
import { pbkdf2Sync } from 'node:crypto'
import { test } from 'node:test'
import kafkajs, { type SASLOptions } from 'kafkajs'
import type { Effect } from '#contract/change/effect'
import { CREATE_ACLS, DELETE_ACLS } from '../../../src/protocol/kafka/security/acl-api.ts'
import { ALTER_USER_SCRAM_CREDENTIALS } from '../../../src/protocol/kafka/security/scram-services.ts'
import { Client } from '../../conformance/harness/client.ts'
import { type ConnectFields, encodeConnect } from '../../conformance/harness/wire.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { auditEntries } from '../audit-entries.ts'
import { startKafkaNode } from '../kafka/kafka-nodes.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { RELEASE_0_2_0 } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { logIn, send } from '../tenants/http-caller.ts'

const PASSWORD = 'a long password'
const settings = [ADMIN_PASSWORD_SETTING]
const ANN = { username: 'ann', password: PASSWORD }
const ANN_IN_FILE = 'security.users = [{ user_name = "ann", password = "of the file" }]'
const KAFKA_ADMIN = 'kafka.cluster_admins=ANONYMOUS'

/** Whether a client can connect and publish to `payroll`. */
async function admits(node: ServerProcess, fields: ConnectFields = {}): Promise<boolean> {
  const client = await Client.open(node.port, 5)
  client.send(encodeConnect({ clientId: '', ...fields }))
  return (await client.next('connack')).reasonCode === 0 && (await client.publish('payroll', '', { qos: 1 })) < 0x80
}

async function effectsOf(node: ServerProcess, method: string, path: string, request?: object): Promise<readonly string[]> {
  const { body } = await adminCall<{ effects: Effect[] }>(node, method, `${path}?dryRun=true`, request)
  return body.effects.map(({ kind }) => kind)
}

test('a logout and the changes of tenants are on record after a crash', async (context) => {
  const options = { context, directory: temporaryDirectory(context), settings }
  const first = await ServerProcess.start({ ...options, config: 'tenant = [{ name = "filed", connections = 5 }]' })
  await adminCall(first, 'POST', '/operators', { username: 'vera', password: PASSWORD, role: 'viewer' })
  const [ended, kept] = await Promise.all([1, 2].map(() => logIn(first.httpPort, 'vera', PASSWORD)))
  assert.equal((await send(first.httpPort, ended, 'POST', '/api/v1/logout')).status, 204)
  const quota = { settings: { stored_bytes: '1 mib', on_full: 'drop-oldest' } }
  await adminCall(first, 'PUT', '/tenants/acme', { settings: { stored_bytes: '1GiB' } })
  await adminCall(first, 'PATCH', '/tenants/acme', quota)
  await adminCall(first, 'PUT', '/tenants/acme/suspend')
  await first.kill()

  const node = await ServerProcess.start({ ...options, config: 'tenant = [{ name = "filed", connections = 1 }]' })
  const statusOf = async (token: string | undefined) => (await send(node.httpPort, token, 'GET', '/api/v1/me')).status
  assert.deepEqual(await Promise.all([ended, `${ended}=`, kept].map(statusOf)), [401, 401, 200])
  const changesOf = async (query: string) =>
    (await auditEntries(node, query)).flatMap(({ before, after }) => (before ? [before, after] : []))
  assert.deepEqual(await changesOf('tenant=acme&action=PATCH'), [{ state: 'active', settings: { stored_bytes: 2 ** 30 } }, quota])
  assert.deepEqual(await changesOf('tenant=acme&action=suspend'), [{ state: 'active' }, undefined])
  assert.deepEqual(await changesOf('tenant=filed'), [{ settings: { connections: 5 } }, { settings: { connections: 1 } }])
})

test('anonymous clients stay out when the last user goes, until they are allowed explicitly', async (context) => {
  const options = { context, directory: temporaryDirectory(context), settings }
  const restart = async (previous: ServerProcess, config: string): Promise<ServerProcess> => {
    await previous.kill()
    return await ServerProcess.start({ ...options, config })
  }
  let node = await ServerProcess.start({ ...options, config: ANN_IN_FILE })
  await node.reload('')
  assert.deepEqual([await admits(node), await admits(node, { userName: 'ann', password: 'of the file' })], [false, false])
  node = await restart(node, '')
  assert.equal(await admits(node), false)
  await node.reload('security.allow_anonymous = true')
  assert.equal(await admits(node), true)

  await adminCall(node, 'POST', '/users', { ...ANN, allowAnonymous: false })
  assert.deepEqual(await effectsOf(node, 'DELETE', '/users/ann'), [])
  await adminCall(node, 'DELETE', '/users/ann')
  node = await restart(node, 'security.allow_anonymous = true')
  assert.equal(await admits(node), false)
  await adminCall(node, 'PUT', '/anonymous-access')
  assert.equal(await admits(node), true)
})

test('stored users let a node open a port, but not to anonymous clients', async (context) => {
  const options = { context, directory: temporaryDirectory(context), settings }
  const exposed = { ...options, settings: [...settings, 'mqtt.proxy_protocol=true'] }
  for (const [message, ...request] of [
    [/because there are no users/, 'POST', '/users', { ...ANN, allowAnonymous: true }],
    [/ctl anonymous refuse/, 'DELETE', '/anonymous-access', undefined],
  ] as const) {
    const refused = await ServerProcess.spawn(exposed)
    assert.equal(await refused.exited, 2)
    assert.match(refused.stderr, message)
    const local = await ServerProcess.start(options)
    await adminCall(local, request[0], request[1], request[2])
    await local.stop()
  }
  assert.match((await ServerProcess.start(exposed)).stdout, /ready/)
})

test('users and rules of the admin API', async (context) => {
  const { process: node, bootstrap, kafkaPort } = await startKafkaNode(context, { settings: [...settings, KAFKA_ADMIN], config: '' })
  await adminCall(node, 'POST', '/users', { ...ANN, allowAnonymous: true, signingKey: true })

  await context.test("a password works with both SCRAM mechanisms until Kafka's tools replace it", async () => {
    const logsIn = async (mechanism: string, password: string): Promise<boolean> => {
      const sasl = { ...ANN, mechanism, password } as SASLOptions
      const admin = new kafkajs.Kafka({ brokers: [bootstrap], sasl, logLevel: 0, connectionTimeout: 30_000, retry: { retries: 0 } }).admin()
      const [{ status }] = await Promise.allSettled([admin.connect()])
      await admin.disconnect()
      return status === 'fulfilled'
    }
    assert.deepEqual([await logsIn('scram-sha-256', PASSWORD), await logsIn('scram-sha-512', PASSWORD)], [true, true])
    const salt = Buffer.from('salt')
    const upsertions = [{ name: 'ann', mechanism: 1, iterations: 4096, salt, saltedPassword: pbkdf2Sync('new', salt, 4096, 32, 'sha256') }]
    await (await WireClient.connect(context, kafkaPort)).call(ALTER_USER_SCRAM_CREDENTIALS, { deletions: [], upsertions })
    assert.deepEqual([await logsIn('scram-sha-256', 'new'), await logsIn('scram-sha-512', PASSWORD)], [true, false])
  })

  await context.test('a dry run says what widens access or has no effect, and a reload logs it', async () => {
    const rule = { permission: 'allow', action: 'all', topics: ['a/b'] }
    await adminCall(node, 'PUT', '/rules/closed', { ...rule, permission: 'deny', topics: ['a/#'] })
    assert.deepEqual(await effectsOf(node, 'DELETE', '/rules/closed'), ['access-widens'])
    assert.deepEqual(await effectsOf(node, 'PUT', '/rules/open', { ...rule, order: -1 }), ['access-widens'])
    assert.deepEqual(await effectsOf(node, 'PUT', '/rules/open', { ...rule, order: 1 }), ['no-effect'])
    assert.deepEqual(await effectsOf(node, 'PUT', '/users/ann', { superuser: true }), ['access-widens'])
    assert.deepEqual(await effectsOf(node, 'DELETE', '/users/ann'), ['access-widens'])
    await node.reload(`${ANN_IN_FILE}\nsecurity.acl_default = "deny"`)
    assert.deepEqual(await effectsOf(node, 'DELETE', '/users/ann'), ['no-effect'])
    await node.reload('')
    await node.untilWritten("'ann' left the file")
    await node.untilWritten("any client gains access to '#'")
  })
})

test('an upgrade closes the topics that have Kafka ACLs, unless their scope is Kafka', async (context) => {
  const options = { directory: temporaryDirectory(context), settings: [...settings, KAFKA_ADMIN], config: '' }
  const { executable } = buildReleased(RELEASE_0_2_0)
  const old = await startKafkaNode(context, { ...options, executable })
  const acls = [{ resourceType: 2, name: 'payroll', patternType: 3, principal: 'User:hr', host: '*', operation: 2, permission: 3 }]
  await (await WireClient.connect(context, old.kafkaPort)).call(CREATE_ACLS, { acls })
  await adminCall(old.process, 'POST', '/users', { ...ANN, allowAnonymous: false })
  await adminCall(old.process, 'DELETE', '/users/ann')
  await old.process.stop()

  const { process: node, kafkaPort } = await startKafkaNode(context, options)
  assert.equal(await admits(node), false)
  await node.reload('security.kafka_acl_scope = "kafka"')
  assert.equal(await admits(node), true)
  await node.untilWritten('topics that Kafka ACLs close are open')
  await node.reload('')
  assert.equal(await admits(node), false)
  await (await WireClient.connect(context, kafkaPort)).call(DELETE_ACLS, { filters: acls })
  await node.untilWritten("the last Kafka ACL on 'topic:payroll'")
  assert.equal(await admits(node), true)
})
