// SPDX-License-Identifier: Apache-2.0
// Users log in as TENANT+USER over every protocol, and reach only their tenant.
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { eventually, until } from '../eventually.ts'
import { DRIVERS } from '../rules/drivers.ts'
import type { Login } from '../rules/matrix-node.ts'
import { TenantFixture } from './tenant-fixture.ts'

const TENANTS = ['default', 'acme', 'beta']
const REFUSED = /login refused/

describe('logins of tenants', () => {
  const cleanups: (() => unknown)[] = []
  const logins = new Map<string, Login>()
  const loginOf = (tenant: string): Login => logins.get(tenant) as Login
  let fixture: TenantFixture

  before(async () => {
    fixture = await TenantFixture.start({ after: (cleanup) => void cleanups.push(cleanup) })
    for (const tenant of TENANTS.slice(1)) await fixture.setTenant(tenant)
    for (const tenant of TENANTS) logins.set(tenant, await fixture.createUser(tenant, 'ann'))
  })
  after(async () => {
    for (const cleanup of cleanups.toReversed()) await cleanup()
  })

  for (const driver of DRIVERS) {
    const { name } = driver

    test(`${name}: the same user, client id and topic are separate in each tenant`, async () => {
      const clients = []
      for (const tenant of TENANTS) {
        await driver.createTopic?.(fixture.at(1, tenant), name)
        const client = await fixture.connect(driver, { ...loginOf(tenant), clientId: `same-${name}` })
        clients.push({ tenant, client, reader: await client.subscribe(name) })
      }
      for (const { tenant, client } of clients)
        await (name === 'kafka' ? await fixture.connect(driver, loginOf(tenant)) : client).publish(name, tenant)
      for (const { tenant, reader } of clients) {
        await until(() => reader.values.length > 0)
        assert.deepEqual(reader.values, [tenant])
        const { data } = (await fixture.at(1, tenant).api.ask('GET', `/connections?clientId=same-${name}`)) as {
          data: { username: string }[]
        }
        assert.deepEqual(
          data.map(({ username }) => username),
          ['ann'],
        )
      }
    })

    test(`${name}: a password holds only in its own tenant`, async () => {
      for (const username of ['ann', 'beta+ann', 'nobody+ann', 'acme+'])
        await assert.rejects(fixture.connect(driver, { ...loginOf('acme'), username }), REFUSED, username)
      await assert.rejects(fixture.connect(driver, { ...loginOf('default'), username: 'acme+ann' }), REFUSED)
    })

    test(`${name}: a suspended tenant refuses its users until it is resumed`, async () => {
      const tenant = `paused-${name}`
      await fixture.setTenant(tenant)
      const login = await fixture.createUser(tenant, 'ann')
      const client = await fixture.connect(driver, login)
      await fixture.at().api.ask('PUT', `/tenants/${tenant}/suspend`)
      await until(() => client.isClosed())
      await assert.rejects(fixture.connect(driver, login), REFUSED)
      await fixture.at().api.ask('DELETE', `/tenants/${tenant}/suspend`)
      await eventually(() => fixture.connect(driver, login))
    })
  }
})
