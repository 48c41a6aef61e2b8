// SPDX-License-Identifier: Apache-2.0
// Users that the main process stores, as the workers that serve their clients see them.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MQTT } from '../rules/drivers.ts'
import { cheapHash } from '../rules/matrix-node.ts'
import { freePortsFrom } from '../server-process.ts'
import { TenantFixture } from '../tenants/tenant-fixture.ts'

test('workers accept a new user and a new password at the first login', async (context) => {
  const fixture = await TenantFixture.start(context, { settings: ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`] })
  await fixture.setTenant('acme')
  for (let count = 0; count < 10; count++) {
    const name = `user${count}`
    const login = await fixture.createUser('acme', name)
    await fixture.connect(MQTT, login)
    await fixture.at(1, 'acme').api.ask('PUT', `/users/${name}`, { passwordHash: cheapHash('new') })
    await fixture.connect(MQTT, { ...login, password: 'new' })
  }
  for (const username of ['acme+user0', 'acme+nobody', `acme+${'x'.repeat(60_000)}`])
    await assert.rejects(fixture.connect(MQTT, { username, password: 'wrong' }), { actual: 0x86 })
})
