// SPDX-License-Identifier: Apache-2.0
// Requests that succeed, but whose consequences the reply must name; and the key that closes /metrics.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Effect } from '#contract/change/effect'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

const BEHIND_PROXY = 'admin.forwarded_for = true\nsecurity.trusted_proxies = ["192.0.2.1"]\n'

const start = (context: TestScope, config: string): Promise<ServerProcess> =>
  ServerProcess.start({ context, directory: temporaryDirectory(context), settings: [ADMIN_PASSWORD_SETTING], config })

async function effectsOf(node: ServerProcess, method: string, path: string, request?: object): Promise<string> {
  const { body } = await adminCall<{ effects: Effect[] }>(node, method, path, request)
  assert.ok(body.effects, JSON.stringify(body))
  return body.effects.map(({ message }) => message).join('\n')
}

test('notices', async (context) => {
  const node = await start(context, BEHIND_PROXY)

  await context.test('a tenant has no restore of its own', async () => {
    assert.match(await effectsOf(node, 'PUT', '/tenants/acme', {}), /only an operator of the cluster can get a tenant's messages back/)
    assert.equal(await effectsOf(node, 'PUT', '/tenants/acme', {}), '')
    assert.match(await effectsOf(node, 'DELETE', '/tenants/acme?confirm=acme&dryRun=true'), /cannot restore one tenant alone/)
  })

  await context.test('a port that is set at run time applies to every node', async () => {
    const effects = await effectsOf(node, 'PATCH', '/config?dryRun=true', { values: { 'kafka.port': '9092' } })
    assert.match(effects, /every node gets the same kafka.port/)
  })
})

test("prometheus.require_login admits only the cluster's operators and keys", async (context) => {
  const node = await start(context, `${BEHIND_PROXY}prometheus.require_login = true`)
  await adminCall(node, 'PUT', '/tenants/acme', {})
  const createKey = async (name: string, role: string, query = ''): Promise<string> =>
    `${name}:${(await adminCall<{ secret: string }>(node, 'POST', `/api-keys${query}`, { name, role })).body.secret}`
  const statusOf = async (path: string, key?: string): Promise<number> =>
    (await fetch(`http://127.0.0.1:${node.httpPort}${path}`, { headers: key ? { authorization: `Basic ${btoa(key)}` } : {} })).status

  const ofTenant = `acme+${await createKey('own', 'admin', '?tenant=acme')}`
  assert.equal(await statusOf('/api/v1/me', ofTenant), 200)
  assert.equal(await statusOf('/metrics', await createKey('scraper', 'viewer')), 200)
  for (const key of [undefined, 'scraper:wrong', ofTenant]) assert.equal(await statusOf('/metrics', key), 401)
  assert.equal(await statusOf('/health/ready'), 200)
})
