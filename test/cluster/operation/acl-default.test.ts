// SPDX-License-Identifier: Apache-2.0
// Allow rules alone restrict nobody, so they need an explicit security.acl_default.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Client } from '../../conformance/harness/client.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { RELEASE_0_4_0 } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const settings = [ADMIN_PASSWORD_SETTING]
const ALLOW = { permission: 'allow', action: 'all', topics: ['open/#'] }
const ALLOW_IN_FILE = 'security.acl = [{ permission = "allow", action = "all", topics = ["open/#"] }]\n'

async function readable(node: ServerProcess): Promise<readonly string[]> {
  const client = await Client.open(node.port)
  await client.connect({ clientId: '' })
  const topics = []
  for (const topic of ['open/a', 'payroll']) if ((await client.subscribe(topic, 0))[0] === 0) topics.push(topic)
  await client.disconnect()
  return topics
}

test('the file and the API refuse an ACL of only allow rules', async (context) => {
  const options = { context, directory: temporaryDirectory(context), settings }
  await assert.rejects(ServerProcess.start({ ...options, config: ALLOW_IN_FILE }), /security.acl_default is missing: expected "deny"/)
  const node = await ServerProcess.start({ ...options, config: '' })
  const statusOf = async (method: string, path: string, body?: object) => (await adminCall(node, method, path, body)).status
  for (const query of ['', '?dryRun=true', '?tenant=acme']) {
    await adminCall(node, 'PUT', '/tenants/acme', {})
    assert.equal(await statusOf('PUT', `/rules/open${query}`, ALLOW), 409)
  }
  assert.equal(await statusOf('PATCH', '/config', { values: { 'security.acl': [ALLOW] } }), 400)
  assert.equal(await statusOf('PUT', '/rules/overriding', { ...ALLOW, order: -101 }), 204)
  assert.deepEqual(await readable(node), ['open/a', 'payroll'])
  assert.equal(await statusOf('PUT', '/rules/rest', { order: 9, permission: 'deny', action: 'all' }), 204)
  assert.equal(await statusOf('PUT', '/rules/open', ALLOW), 204)
  assert.equal(await statusOf('PUT', '/rules/rest', ALLOW), 409)
  assert.equal(await statusOf('DELETE', '/rules/rest'), 409)
  assert.deepEqual(await readable(node), ['open/a'])
  assert.equal(await statusOf('PATCH', '/config', { values: { 'security.acl_default': 'allow' } }), 200)
  assert.equal(await statusOf('DELETE', '/rules/rest'), 204)
  assert.deepEqual(await readable(node), ['open/a', 'payroll'])
})

test('allow rules that the previous release has stored restrict after the upgrade, as --check announces', async (context) => {
  const directory = temporaryDirectory(context)
  const options = { context, directory, settings, config: '' }
  const old = await ServerProcess.start({ ...options, executable: buildReleased(RELEASE_0_4_0).executable })
  await adminCall(old, 'PUT', '/tenants/acme', {})
  for (const query of ['', '?tenant=acme']) await adminCall(old, 'PUT', `/rules/open${query}`, ALLOW)
  await adminCall(old, 'PATCH', '/config', { values: { 'security.acl_default_for_groups': true } })
  assert.deepEqual(await readable(old), ['open/a', 'payroll'])
  await old.stop()
  const check = async (...more: string[]): Promise<ServerProcess> => {
    const checker = await ServerProcess.run(['--check', '--set', `data_path=${directory}`, ...more])
    await checker.exited
    return checker
  }
  assert.match((await check()).stderr, /'default' has only allow rules.*\n.*'acme' has only allow rules/)
  assert.match((await check('--set', 'security.acl_default=deny')).stdout, /valid/)

  const node = await ServerProcess.start(options)
  assert.deepEqual(await readable(node), ['open/a'])
  await node.untilWritten('the ACL has only allow rules')
  await node.reload('security.acl_default = "allow"')
  assert.deepEqual(await readable(node), ['open/a', 'payroll'])
})
