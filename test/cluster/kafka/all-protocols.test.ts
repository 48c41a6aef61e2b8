// SPDX-License-Identifier: Apache-2.0
// What the broker guarantees for every protocol: listing, bans, limits, revocation and shutdown. A new protocol adds a row to DRIVERS.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/protocol/kafka/security/sasl.ts'
import { connectAmqp } from '../amqp/amqp-nodes.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { metric } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { RocketmqWireClient, withToken } from '../rocketmq/wire-client.ts'
import { freePort, type TestScope } from '../server-process.ts'
import { type KafkaNode, startKafkaNode } from './kafka-nodes.ts'
import { WireClient } from './wire-client.ts'

interface Client {
  isClosed(): boolean
  close(): void
}

/** Connects and authenticates. Rejects if the broker refuses. */
type Driver = (
  context: TestScope,
  node: KafkaNode & Record<'amqpPort' | 'rocketmqPort', number>,
  username: string,
  password: string,
) => Promise<Client>

const DRIVERS: Readonly<Record<string, Driver>> = {
  mqtt: async (_context, node, username, password) => {
    const { client, connack } = await RawClient.connect(node.process.port, '', { username, password: Buffer.from(password) })
    assert.equal(connack.returnCode, 0, 'login refused')
    return { isClosed: () => client.closed, close: () => client.destroy() }
  },
  kafka: async (context, node, username, password) => {
    const client = await WireClient.connect(context, node.kafkaPort)
    await client.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    const { error } = await client.call(SASL_AUTHENTICATE, { message: Buffer.from(`\0${username}\0${password}`) })
    assert.equal(error, 0, 'login refused')
    return { isClosed: () => client.socket.destroyed, close: () => client.socket.destroy() }
  },
  amqp: async (_context, node, username, password) => {
    const url = `amqp://${username}:${encodeURIComponent(password)}@127.0.0.1:${node.amqpPort}`
    const connection = await connectAmqp({ url }).catch(({ message }: Error) =>
      assert.fail(message.includes('ACCESS_REFUSED') ? 'login refused' : message),
    )
    let isClosed = false
    connection.on('close', () => {
      isClosed = true
    })
    return { isClosed: () => isClosed, close: () => void connection.close().catch(() => {}) }
  },
  rocketmq: async (context, node, username, password) => {
    const client = new RocketmqWireClient(context, `127.0.0.1:${node.rocketmqPort}`)
    const close = (): void => client.session.destroy()
    const { message } = await client.status('Heartbeat', Buffer.alloc(0), withToken(username, password))
    if (message !== 'OK') close()
    assert.equal(message, 'OK', message)
    return { isClosed: () => client.session.destroyed, close }
  },
}

const PROTOCOLS = Object.keys(DRIVERS)
const PER_ADDRESS_MAX = 3
const SETTINGS = [
  `admin.password=${PASSWORD}`,
  `mqtt.connections_per_ip_max=${PER_ADDRESS_MAX}`,
  'security.login_attempts_max=0',
  'security.scram_iterations=4096',
]

interface Fixture {
  readonly node: KafkaNode
  readonly api: ConnectorApi
  readonly protocol: string
  /** A user that only this check uses. */
  readonly username: string
  /** Already connected as that user. */
  readonly client: Client
  connect(password?: string): Promise<Client>
}

const CHECKS: Readonly<Record<string, (fixture: Fixture) => Promise<void>>> = {
  'a connection is counted and listed, and an operator can close it': async ({ node, api, protocol, username, client }) => {
    assert.equal(await metric(node.process, `robustmq_protocol_connections{protocol="${protocol}"}`), 2)
    assert.equal(await metric(node.process, 'robustmq_connections'), protocol === 'mqtt' ? 2 : 1)
    const { data } = (await api.ask('GET', `/connections?username=${username}`)) as { data: { id: string; protocol: string }[] }
    assert.deepEqual(
      data.map((row) => row.protocol),
      [protocol],
    )
    await api.ask('DELETE', `/connections/${data[0]?.id}`)
    await until(client.isClosed)
  },
  'a ban disconnects the client and refuses it until the ban is lifted': async ({ api, username, client, connect }) => {
    await api.ask('POST', '/bans', { kind: 'username', value: username })
    await until(client.isClosed)
    await assert.rejects(connect(), /login refused/)
    await api.ask('DELETE', `/bans/username/${username}`)
    await untilOnlyBystanders(api)
    await connect()
  },
  'changing the password revokes the connection': async ({ api, username, client, connect }) => {
    await api.ask('PUT', `/users/${username}`, { password: 'another password' })
    await until(client.isClosed)
    await assert.rejects(connect(), /login refused/)
    await untilOnlyBystanders(api)
    await connect('another password')
  },
  'deleting the user revokes the connection': async ({ api, username, client, connect }) => {
    await api.ask('DELETE', `/users/${username}`)
    await until(client.isClosed)
    await assert.rejects(connect(), /login refused/)
  },
  'the limit per address counts only this protocol, and frees closed connections': async ({ node, api, protocol, client, connect }) => {
    const last = await connect()
    await assert.rejects(connect(), /was closed|closed abruptly|ECONNRESET/)
    assert.equal(await metric(node.process, `robustmq_protocol_connections_rejected_total{protocol="${protocol}"}`), 1)
    for (const open of [client, last]) open.close()
    await untilOnlyBystanders(api)
    await connect()
  },
}

/** Also fails if the node has a protocol without a driver. */
const untilOnlyBystanders = (api: ConnectorApi): Promise<void> =>
  eventually(async () => {
    const protocols = Object.fromEntries(PROTOCOLS.map((name) => [name, 1]))
    assert.deepEqual(await api.ask('GET', '/stats/connections'), { total: PROTOCOLS.length, protocols, meta: {} })
  })

test('every protocol', async (context) => {
  const ports = { amqpPort: await freePort(), rocketmqPort: await freePort() }
  const settings = [...SETTINGS, `amqp.port=${ports.amqpPort}`, `rocketmq.port=${ports.rocketmqPort}`]
  const node = Object.assign(await startKafkaNode(context, { settings }), ports)
  const api = await ConnectorApi.login(node.process.httpPort)
  await api.ask('POST', '/users', { username: 'bystander', password: PASSWORD, allowAnonymous: false })
  const bystanders = await Promise.all(Object.values(DRIVERS).map((driver) => driver(context, node, 'bystander', PASSWORD)))

  for (const [protocol, driver] of Object.entries(DRIVERS)) {
    for (const [index, [name, check]] of Object.entries(CHECKS).entries()) {
      await context.test(`${protocol}: ${name}`, async (subtest) => {
        const username = `${protocol}-${index}`
        const connect = async (password = PASSWORD): Promise<Client> => {
          const client = await driver(subtest, node, username, password)
          subtest.after(client.close)
          return client
        }
        await api.ask('POST', '/users', { username, password: PASSWORD })
        await check({ node, api, protocol, username, connect, client: await connect() })
      })
      await untilOnlyBystanders(api)
    }
  }

  await context.test('shutdown is clean while clients of all protocols are connected', async () => {
    assert.ok(!bystanders.some((client) => client.isClosed()))
    assert.equal(await node.process.stop(), 0)
    for (const client of bystanders) await until(client.isClosed)
  })
})
