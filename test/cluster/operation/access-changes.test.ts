// SPDX-License-Identifier: Apache-2.0
// Changes of logins, users and tenants on a real node: what they leave open, also after a restart, and what they record.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { auditEntries } from '../audit-entries.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { logIn, send } from '../tenants/http-caller.ts'

const PASSWORD = 'a long password'
const settings = [ADMIN_PASSWORD_SETTING]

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
