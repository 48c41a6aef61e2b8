// SPDX-License-Identifier: Apache-2.0
// Users log in as TENANT+USER over every protocol, and reach only their tenant.
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { connectAmqp } from '../amqp/amqp-nodes.ts'
import { eventually, until } from '../eventually.ts'
import { RawClient } from '../raw-client.ts'
import { messageOf, RocketmqWireClient, signed } from '../rocketmq/wire-client.ts'
import { DRIVERS, HOUR_MS, MQTT } from '../rules/drivers.ts'
import type { Login } from '../rules/matrix-node.ts'
import { suiteFixture } from './suite-fixture.ts'

const TENANTS = ['default', 'acme', 'beta']
const REFUSED = /login refused/
const THROTTLED = 0x9f

describe('logins of tenants', () => {
  const logins = new Map<string, Login>()
  const loginOf = (tenant: string): Login => logins.get(tenant) as Login
  const started = suiteFixture(
    () => ({ settings: ['security.login_attempts_max=20', 'mqtt.connections_max=10000000'] }),
    async (fixture) => {
      for (const tenant of TENANTS.slice(1)) await fixture.setTenant(tenant)
      for (const tenant of TENANTS) logins.set(tenant, await fixture.createUser(tenant, 'ann'))
    },
  )

  for (const driver of DRIVERS) {
    const { name } = driver

    test(`${name}: the same user, client id and topic are separate in each tenant`, async () => {
      const fixture = started()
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
      const fixture = started()
      for (const username of ['ann', 'beta+ann', 'nobody+ann', 'acme+'])
        await assert.rejects(fixture.connect(driver, { ...loginOf('acme'), username }), REFUSED, username)
      await assert.rejects(fixture.connect(driver, { ...loginOf('default'), username: 'acme+ann' }), REFUSED)
    })

    test(`${name}: a suspended tenant refuses its users until it is resumed`, async () => {
      const fixture = started()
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

  test("an address ban of default disconnects and refuses every tenant's clients, and a tenant's ban only its own", async () => {
    const fixture = started()
    const ban = { kind: 'address', value: '127.0.0.1' }
    const clients = await Promise.all(DRIVERS.map((driver) => fixture.connect(driver, loginOf('acme'))))
    await fixture.at(1, 'beta').api.ask('POST', '/bans', ban)
    await eventually(() => assert.rejects(fixture.connect(MQTT, loginOf('beta')), REFUSED))
    for (const tenant of ['default', 'acme']) await fixture.connect(MQTT, loginOf(tenant))

    await fixture.at().api.ask('POST', '/bans', ban)
    await until(() => clients.every((client) => client.isClosed()))
    for (const driver of DRIVERS) await assert.rejects(fixture.connect(driver, loginOf('acme')), REFUSED)
    for (const tenant of ['default', 'beta']) await fixture.at(1, tenant).api.ask('DELETE', '/bans/address/127.0.0.1')
    for (const tenant of TENANTS) await eventually(() => fixture.connect(MQTT, loginOf(tenant)))
  })

  test("wrong passwords throttle only their own tenant's clients", async () => {
    const fixture = started()
    await fixture.setTenant('guessed')
    const { username } = await fixture.createUser('guessed', 'ann')
    const guess = { protocolVersion: 5, username, password: Buffer.from('wrong') } as const
    await until(async () => (await RawClient.connect(fixture.at().process.port, 'guesser', guess)).connack.reasonCode === THROTTLED)
    for (const tenant of TENANTS) await fixture.connect(MQTT, loginOf(tenant))
  })

  test('no user, rule or ban can have a prefix that a login would remove', async () => {
    const { api } = started().at()
    const reserved = /logs in to the tenant 'acme'/
    await assert.rejects(api.ask('POST', '/users', { username: 'acme+x', password: 'a long password' }), reserved)
    const definitions = { users: [{ name: 'acme+x', password: 'a long password', tags: [] }] }
    await assert.rejects(api.ask('POST', '/amqp/definitions', definitions), reserved)
    await assert.rejects(started().createUser('acme', 'acme+x'), /the user is 'x'/)
    for (const within of [api, started().at(1, 'acme').api]) {
      await assert.rejects(within.ask('POST', '/bans', { kind: 'username', value: 'acme+x' }), /400.*prefix/)
      await assert.rejects(within.ask('PUT', '/rules/x', { permission: 'deny', action: 'all', users: ['acme+x'] }), /400.*prefix/)
    }
    await started().connect(MQTT, await started().createUser('default', 'nobody+x'))
    await started().connect(MQTT, await started().createUser('acme', 'beta+x'))
  })

  test('a virtual host exists only in its tenant', async () => {
    const { api, ports } = started().at(1, 'acme')
    const open = (tenant: string) => {
      const { username, password } = loginOf(tenant)
      return connectAmqp({ url: `amqp://${username}:${encodeURIComponent(password)}@127.0.0.1:${ports.amqp}/shop` })
    }
    await api.ask('PUT', '/amqp/vhosts/shop', {})
    await (await open('acme')).close()
    for (const tenant of ['default', 'beta']) await assert.rejects(open(tenant), /ConnectionOpenOk|530/)
  })

  test('RocketMQ clients of several tenants share a connection, sign their calls, and outlive the suspension of one', async () => {
    const fixture = started()
    const { scope, ports } = fixture.at()
    const wire = new RocketmqWireClient(scope, `127.0.0.1:${ports.rocketmq}`)
    const tenants = ['default', 'acme', 'signing']
    const headersOf = (tenant: string) => signed(tenant === 'default' ? 'signer' : `${tenant}+signer`, `secret of ${tenant}`)
    const heartbeat = async (headers: Record<string, string>) => (await wire.status('Heartbeat', Buffer.alloc(0), headers)).message
    const receive = (tenant: string) => wire.receive({ group: 'readers', topic: 'shared', waitMs: 20_000 }, 32, HOUR_MS, headersOf(tenant))
    await fixture.setTenant('signing')
    for (const tenant of tenants) {
      await fixture.createUser(tenant, 'signer', { password: `secret of ${tenant}` })
      await wire.receive({ group: 'readers', topic: 'shared' }, 1, HOUR_MS, headersOf(tenant))
    }
    for (const tenant of tenants) assert.equal((await wire.send([messageOf('shared', tenant)], headersOf(tenant))).status.message, 'OK')
    for (const tenant of tenants)
      assert.deepEqual(
        (await receive(tenant)).map(({ body }) => String(body)),
        [tenant],
      )

    assert.equal(await heartbeat({ ...headersOf('acme'), 'x-mq-namespace': 'acme' }), 'OK')
    for (const tenant of ['default', 'signing']) assert.match(await heartbeat({ ...headersOf(tenant), 'x-mq-namespace': 'acme' }), REFUSED)

    const waiting = receive('acme')
    await fixture.at().api.ask('PUT', '/tenants/signing/suspend')
    await eventually(async () => assert.match(await heartbeat(headersOf('signing')), REFUSED))
    await wire.send([messageOf('shared', 'later')], headersOf('acme'))
    assert.deepEqual(
      (await waiting).map(({ body }) => String(body)),
      ['later'],
    )
  })

  test("a tenant's instance does not repeat the node's start-up lines", () => {
    const { stdout, stderr } = started().at().process
    const repeated = `${stdout}${stderr}`
      .split('\n')
      .filter((line) => /no certificate, no TLS|fewer connections|nodes that serve Kafka/.test(line))
    assert.ok(repeated.length > 0 && repeated.every((line) => !line.includes('tenant')), repeated.join('\n'))
  })
})
