// SPDX-License-Identifier: Apache-2.0
// The other ways into a tenant: SCRAM, tokens, listeners and links, on a node whose `default` is open to anonymous clients.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { connectAsync, type IClientOptions } from 'mqtt'
import { generate } from 'mqtt-packet'
import { formatStoredPassword, hashForScram } from '#base/password'
import { NodeHashing } from '#runtime'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/protocol/kafka/security/sasl.ts'
import { ScramClient } from '../../suite/scram-client.ts'
import { Authority, readPair, withoutOpenssl } from '../certificates.ts'
import { eventually, until } from '../eventually.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { edgeConfig, Installation, untilLink } from '../link/link-fixture.ts'
import { untilMetric } from '../process-figures.ts'
import { type ConnectOptions, RawClient } from '../raw-client.ts'
import { DRIVERS, MQTT } from '../rules/drivers.ts'
import { type Login, signedToken, uniqueName } from '../rules/matrix-node.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { suiteFixture } from './suite-fixture.ts'

const SCRAM = 'SCRAM-SHA-256'
const WRONG_PASSWORD = 0x86
const SECRET = 'a secret that only the issuer has'
const SOURCES = [
  { name: 'shared', secret: SECRET, issuer: 'shared', audience: 'broker', tenant_claim: 'org', tenants: ['acme', 'beta', 'absent'] },
  { name: 'of-beta', secret: SECRET, issuer: 'beta', audience: 'broker', tenant: 'beta' },
]

const tokenOf = (claims: object, secret = SECRET): string => signedToken({ sub: 'holder', iss: 'shared', aud: 'broker', ...claims }, secret)

describe('claims of tenants', { skip: withoutOpenssl }, () => {
  const ports = { ws: 0, open: 0, meters: 0, absent: 0 }
  let authority: Authority
  let ann: Login
  const started = suiteFixture(
    async (scope) => {
      for (const name of ['ws', 'open', 'meters', 'absent'] as const) ports[name] = await freePort()
      authority = new Authority(temporaryDirectory(scope), 'authority')
      const tls = { ...authority.issue('server', { names: 'IP:127.0.0.1' }), ca: authority.cert, verify_client: 'required', identity: 'cn' }
      const listener = [
        { name: 'open', transport: 'tcp', port: ports.open, tenant: 'beta', allow_anonymous: true, connections_max: 2 },
        { name: 'meters', transport: 'tls', port: ports.meters, tenant: 'acme', ...tls },
        { name: 'absent', transport: 'tcp', port: ports.absent, tenant: 'absent', allow_anonymous: true },
      ]
      return {
        settings: [`mqtt.ws_port=${ports.ws}`, 'security.allow_anonymous=true'],
        config: { listener, authentication: { jwt: SOURCES } },
      }
    },
    async (fixture) => {
      for (const tenant of ['acme', 'beta']) await fixture.setTenant(tenant)
      const passwordHash = formatStoredPassword(
        await hashForScram(new NodeHashing(1), 'sha256', Buffer.from('secret'), Buffer.alloc(16), 4096),
      )
      ann = { ...(await fixture.createUser('acme', 'ann', { passwordHash })), password: 'secret' }
    },
  )

  /** Each tenant that lists a connection of the client, as 'TENANT+USER'. */
  async function whoIs(clientId: string): Promise<readonly string[]> {
    const found: string[] = []
    for (const tenant of ['default', 'acme', 'beta']) {
      const page = await started().at(1, tenant).api.ask('GET', `/connections?clientId=${clientId}`)
      for (const { username = '' } of (page as { data: { username?: string }[] }).data) found.push(`${tenant}+${username}`)
    }
    return found
  }

  async function openMqtt(port = started().at().process.port, version: 3 | 4 | 5 = 5): Promise<RawClient> {
    const client = await RawClient.open(port, version)
    started()
      .at()
      .scope.after(() => client.destroy())
    return client
  }

  async function reasonOf(options: ConnectOptions, port?: number): Promise<number | undefined> {
    const client = await openMqtt(port)
    const { reasonCode } = await client.handshake(uniqueName('client'), options)
    client.destroy()
    return reasonCode
  }

  async function openKafka(clientId: string): Promise<WireClient> {
    const { scope, ports } = started().at()
    return Object.assign(await WireClient.connect(scope, ports.kafka), { clientId })
  }

  const auth = (reasonCode: number, authenticationMethod: string, authenticationData: Buffer) =>
    ({ cmd: 'auth', reasonCode, properties: { authenticationMethod, authenticationData } }) as const

  for (const isLate of [false, true])
    test(`MQTT: SCRAM, with the first message in ${isLate ? 'AUTH' : 'CONNECT'}`, async () => {
      const [client, scram, clientId] = [await openMqtt(), new ScramClient(SCRAM, ann.username, ann.password), `scram-${isLate}`]
      const properties = { authenticationMethod: SCRAM, ...(!isLate && { authenticationData: scram.first() }) }
      client.send({ cmd: 'connect', protocolVersion: 5, clientId, properties })
      if (isLate) {
        await client.next('auth')
        client.send(auth(0x18, SCRAM, scram.first()))
      }
      client.send(auth(0x18, SCRAM, scram.final((await client.next('auth')).properties?.authenticationData as Buffer)))
      assert.ok(scram.trusts((await client.next('connack')).properties?.authenticationData))
      assert.deepEqual(await whoIs(clientId), ['acme+ann'])
    })

  test('Kafka: SCRAM, framed and raw', async () => {
    for (const version of [0, 1]) {
      const [wire, scram] = [await openKafka(`kafka-scram-${version}`), new ScramClient(SCRAM, ann.username, ann.password)]
      await wire.call(SASL_HANDSHAKE, { mechanism: SCRAM }, version)
      if (version === 0) wire.socket.removeAllListeners('data')
      const exchange = async (message: Buffer): Promise<Buffer> => {
        if (version === 1) return (await wire.call(SASL_AUTHENTICATE, { message })).message
        wire.socket.write(Buffer.concat([Buffer.of(0, 0, 0, message.length), message]))
        return ((await once(wire.socket, 'data'))[0] as Buffer).subarray(4)
      }
      assert.ok(scram.trusts(await exchange(scram.final(await exchange(scram.first())))))
      assert.deepEqual(await whoIs(`kafka-scram-${version}`), ['acme+ann'])
    }
  })

  test('Kafka: OAUTHBEARER is offered for the sources of tenants, and a later login cannot change the tenant', async () => {
    const wire = await openKafka('kafka-bearer')
    const logIn = async (org: string): Promise<number> => {
      const handshake = wire.call(SASL_HANDSHAKE, { mechanism: 'OAUTHBEARER' })
      const { error } = await wire.call(SASL_AUTHENTICATE, { message: Buffer.from(`n,,\x01auth=Bearer ${tokenOf({ org })}\x01\x01`) })
      assert.equal((await handshake).error, 0)
      return error
    }
    assert.deepEqual([await logIn('acme'), await logIn('acme')], [0, 0])
    assert.deepEqual(await whoIs('kafka-bearer'), ['acme+holder'])
    assert.equal(await logIn('beta'), KAFKA_ERROR.saslAuthenticationFailed)
  })

  test('MQTT: OAUTHBEARER, and re-authentication cannot change the tenant', async () => {
    const client = await openMqtt()
    const properties = { authenticationMethod: 'OAUTHBEARER', authenticationData: Buffer.from(tokenOf({ org: 'acme' })) }
    assert.equal((await client.handshake('mqtt-bearer', { properties })).reasonCode, 0)
    assert.deepEqual(await whoIs('mqtt-bearer'), ['acme+holder'])
    client.send(auth(0x19, 'OAUTHBEARER', properties.authenticationData))
    assert.equal((await client.next('auth')).reasonCode, 0)
    client.send(auth(0x19, 'OAUTHBEARER', Buffer.from(tokenOf({ org: 'beta' }))))
    assert.equal((await client.next('disconnect')).reasonCode, 0x87)
  })

  for (const driver of DRIVERS) {
    test(`${driver.name}: a token enters the tenant of its claim or source`, async () => {
      for (const [tenant, claims] of Object.entries({ acme: { org: 'acme' }, beta: { iss: 'beta', org: 'acme' } })) {
        const clientId = `token-${driver.name}-${tenant}`
        await started().connect(driver, { username: 'any', password: tokenOf(claims), clientId })
        assert.ok((await whoIs(clientId)).includes(`${tenant}+holder`))
      }
    })

    test(`${driver.name}: a login that is meant for a tenant never becomes an anonymous client of default`, async () => {
      const tokens = [{ org: 'other' }, { org: 'absent' }, { org: 'default' }, { org: ['acme'] }, {}, { iss: 'unknown' }]
      const logins = [
        ...tokens.map((claims) => ({ username: 'any', password: tokenOf(claims) })),
        { username: 'any', password: tokenOf({ org: 'acme' }, 'the secret of a forger') },
        { username: 'beta+holder', password: tokenOf({ org: 'acme' }) },
        { username: 'absent+ann', password: ann.password },
      ]
      for (const login of logins) await assert.rejects(started().connect(driver, login), /login refused/, JSON.stringify(login))
    })
  }

  for (const version of [3, 4, 5] as const)
    test(`MQTT ${version}: packets behind CONNECT are kept while the tenant starts, even if the client has left`, async () => {
      const [fixture, tenant] = [started(), `cold-${version}`]
      await fixture.setTenant(tenant)
      const login = await fixture.createUser(tenant, 'ann')
      await fixture.at().api.ask('PUT', `/tenants/${tenant}/suspend`)
      await fixture.at().api.ask('DELETE', `/tenants/${tenant}/suspend`)
      const client = await openMqtt(undefined, version)
      const options = { protocolVersion: version, protocolId: version === 3 ? 'MQIsdp' : 'MQTT' } as const
      client.sendBytes(
        Buffer.concat([
          generate({ cmd: 'connect', ...options, clientId: 'hasty', username: login.username, password: Buffer.from(login.password) }),
          generate({ cmd: 'publish', topic: 'early', payload: 'x'.repeat(30_000), qos: 0, dup: false, retain: true }, options),
        ]),
      )
      await client.disconnect()
      const reader = await (await eventually(() => fixture.connect(MQTT, login))).subscribe('early')
      await until(() => reader.values.length > 0)
      assert.deepEqual(reader.values, ['x'.repeat(30_000)])
    })

  test('WebSocket, and a certificate on the listener of a tenant', async (context) => {
    const connect = async (url: string, options: IClientOptions): Promise<void> => {
      const client = await connectAsync(url, { ...options, reconnectPeriod: 0 })
      context.after(() => client.endAsync(true))
      await client.publishAsync('hello', 'x', { qos: 1 })
    }
    await connect(`ws://127.0.0.1:${ports.ws}/mqtt`, { ...ann, clientId: 'browser' })
    assert.deepEqual(await whoIs('browser'), ['acme+ann'])
    const pair = readPair(authority.issue('meter', { subject: '/CN=meter-7' }))
    await connect(`mqtts://127.0.0.1:${ports.meters}`, { ...pair, ca: readFileSync(authority.cert), clientId: 'certified' })
    assert.deepEqual(await whoIs('certified'), ['acme+meter-7'])
  })

  test("a tenant's listener admits anonymous clients within its limit, and refuses the users of other tenants", async () => {
    const untilCount = (count: number) =>
      untilMetric(started().at().process, 'robustmq_listener_connections{listener="open"}', (now) => now === count)
    assert.equal(await reasonOf({}, ports.absent), WRONG_PASSWORD)
    assert.equal(await reasonOf({ username: ann.username, password: Buffer.from(ann.password) }, ports.open), WRONG_PASSWORD)
    await untilCount(0)
    const [first, second] = [await openMqtt(ports.open), await openMqtt(ports.open)]
    await Promise.all([first.handshake('nameless-1'), second.handshake('nameless-2')])
    assert.deepEqual(await whoIs('nameless'), ['beta+', 'beta+'])
    await assert.rejects(reasonOf({}, ports.open))
    first.destroy()
    await untilCount(1)
    assert.equal(await reasonOf({}, ports.open), 0)
  })

  test('an edge links to the tenant of its user', async (context) => {
    const fixture = started()
    const site = await fixture.createUser('acme', 'site7', { link: true })
    const client = await fixture.connect(MQTT, ann)
    const reader = await client.subscribe('site7/plant/#')
    const edge = await Installation.start(context, edgeConfig(ports.ws, site))
    await edge.connected()
    const local = await MQTT.connect({ ...fixture.at(), process: edge.process }, { username: '', password: '' })
    context.after(() => local.close())
    const commands = await local.subscribe('cmd/#')
    await local.publish('plant/line', 'up')
    await client.publish('site7/cmd/stop', 'down')
    await until(() => reader.values.length > 0 && commands.values.length > 0)
    assert.deepEqual([reader.values, commands.values], [['up'], ['down']])
    assert.deepEqual(((await fixture.at().api.ask('GET', '/links')) as { data: unknown[] }).data, [])

    await fixture.at().api.ask('PUT', '/tenants/acme/suspend')
    await untilLink(edge.api, ({ state, problem = '' }) => state === 'blocked' && problem.includes('wrong user name'))
  })
})
