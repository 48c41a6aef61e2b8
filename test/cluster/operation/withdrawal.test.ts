// SPDX-License-Identifier: Apache-2.0
// Once a withdrawal of access is answered, no other node or worker grants that access.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { DRIVERS, MQTT } from '../rules/drivers.ts'
import { cheapHash, type Login, uniqueName } from '../rules/matrix-node.ts'
import { freePortsFrom } from '../server-process.ts'
import { send } from '../tenants/http-caller.ts'
import { TenantFixture } from '../tenants/tenant-fixture.ts'

const REFUSED = /login refused|not authorized/i

/** Withdraws access on node 1, and tries it at once on `node`. */
async function assertWithdrawals(fixture: TenantFixture, tenant: string, node: number): Promise<void> {
  const { ask } = fixture.at(1, tenant).api
  const withdrawals: readonly ((name: string) => Promise<unknown>)[] = [
    (name) => ask('DELETE', `/users/${name}`),
    (name) => ask('PUT', `/users/${name}`, { passwordHash: cheapHash('another') }),
    (name) => ask('POST', '/bans', { kind: 'username', value: name }),
    (name) => ask('PUT', `/rules/${name}`, { permission: 'deny', action: 'publish', users: [name] }),
    (name) => ask('PUT', `/amqp/permissions/${name}`, { configure: '', write: '', read: '' }),
  ]
  for (const withdraw of withdrawals) {
    const name = uniqueName('user')
    const login = await fixture.createUser(tenant, name)
    await publish(fixture, login, node)
    await withdraw(name)
    await assert.rejects(publish(fixture, login, node), String(withdraw))
  }
}

const publish = async (fixture: TenantFixture, login: Login, node: number): Promise<void> =>
  await (await fixture.connect(MQTT, login, node)).publish('news', '1')

test('a cluster', async (context) => {
  const fixture = await TenantFixture.start(context, { nodes: 3 })
  const { ask } = fixture.at().api
  await fixture.setTenant('acme')

  for (const tenant of ['default', 'acme'])
    await context.test(`users, passwords, bans, rules and permissions of ${tenant}`, () => assertWithdrawals(fixture, tenant, 2))

  await context.test('a deleted user cannot log in over any protocol', async () => {
    for (const driver of DRIVERS) {
      const login = await fixture.createUser('default', uniqueName('user'))
      await fixture.connect(driver, login, 3)
      await ask('DELETE', `/users/${login.username}`)
      await assert.rejects(fixture.connect(driver, login, 3), driver.name)
    }
  })

  await context.test('an API key', async () => {
    const { secret } = (await ask('POST', '/api-keys', { name: 'script', role: 'viewer' })) as { secret: string }
    const statusOf = async () => (await send(fixture.at(2).process.httpPort, `Bearer script:${secret}`, 'GET', '/api/v1/me')).status
    await eventually(async () => assert.equal(await statusOf(), 200))
    await ask('DELETE', '/api-keys/script')
    assert.equal(await statusOf(), 401)
  })

  await context.test("a ban of an address reaches a tenant's clients, and so does its suspension", async () => {
    const login = await fixture.createUser('acme', 'ann')
    await publish(fixture, login, 2)
    await ask('POST', '/bans', { kind: 'address', value: '127.0.0.1' })
    await assert.rejects(fixture.connect(MQTT, login, 2), REFUSED)
    await ask('DELETE', '/bans/address/127.0.0.1')
    const client = await fixture.connect(MQTT, login, 2)
    await ask('PUT', '/tenants/acme/suspend')
    await assert.rejects(client.publish('news', '1'))
  })

  await context.test('the answer waits until a broker that hangs is fenced', async () => {
    const login = await fixture.createUser('default', 'bob')
    const { pid } = fixture.at(3).process
    process.kill(pid, 'SIGSTOP')
    try {
      const startedMs = performance.now()
      // A commit is lost if node 3 was the leader.
      await eventually(() => ask('PUT', '/users/bob', { passwordHash: cheapHash('another') }))
      assert.ok(performance.now() - startedMs > 4_000, 'fencing takes six seconds from the last heartbeat')
      await assert.rejects(fixture.connect(MQTT, login, 2), REFUSED)
    } finally {
      process.kill(pid, 'SIGKILL')
    }
  })
})

test('workers', async (context) => {
  const fixture = await TenantFixture.start(context, { settings: ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`] })
  await assertWithdrawals(fixture, 'default', 1)
  const login = await fixture.createUser('default', 'ann')
  const clients = [await fixture.connect(MQTT, login), await fixture.connect(MQTT, login)]
  await fixture.at().api.ask('PATCH', '/config', { values: { 'security.acl_default': 'deny' } })
  await Promise.all(clients.map((client) => assert.rejects(client.publish('news', '1'))))
})
