// SPDX-License-Identifier: Apache-2.0
// Clients of all protocols with the tokens of an OpenID Connect issuer, configured as in the manual.
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { decodeJwt } from 'jose'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { ADMIN_PASSWORD_SETTING, adminCall } from '../admin-call.ts'
import { publish } from '../amqp/interop-clients.ts'
import { eventually, until } from '../eventually.ts'
import { amqpChannel, kafkaProducer, type ProtocolPorts, portSettings, protocolPorts } from '../operation/protocol-clients.ts'
import { type ConnectOptions, RawClient } from '../raw-client.ts'
import { messageOf, RocketmqWireClient, withToken } from '../rocketmq/wire-client.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { IdentityProvider } from './identity-provider.ts'

const AUDIENCE = 'robustmq-clients'
const METHOD = 'OAUTHBEARER'
const REAUTHENTICATE = 0x19
const BAD_TOKEN = 0x86
const NOT_AUTHORIZED = 0x87
const UNAVAILABLE = 0x88
const EXPIRED = 0xa0
/** Kafka, RocketMQ and AMQP use the same names as MQTT here. */
const MORE_RULES = `
[[security.acl]]
permission = "allow"
action = "all"
topics = ["line", "$amqp/#"]
groups = ["machines"]
`

const ending: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (end) => void ending.unshift(end) }
let issuer: IdentityProvider
let node: ServerProcess
let ports: ProtocolPorts

before(async () => {
  issuer = await IdentityProvider.plan(scope)
  ports = await protocolPorts()
  const config = MORE_RULES + issuer.exampleOf('operate/authentication.md').replace('groups_claim', 'leeway = "0s"\ngroups_claim')
  const settings = [ADMIN_PASSWORD_SETTING, ...portSettings(ports)]
  node = await ServerProcess.start({ directory: temporaryDirectory(scope), config, settings, context: scope })
})

after(async () => {
  for (const end of ending) await end()
})

const bearer = (token: string) => ({
  authenticationMethod: METHOD,
  authenticationData: Buffer.from(`n,,\u0001auth=Bearer ${token}\u0001\u0001`),
})

async function connect(clientId: string, options: ConnectOptions) {
  const { client, connack } = await RawClient.connect(node.port, clientId, { protocolVersion: 5, ...options })
  scope.after(() => client.destroy())
  return { client, code: connack.reasonCode, method: connack.properties?.authenticationMethod }
}

async function subscriber(clientId: string, token: string, topic: string): Promise<RawClient> {
  const { client, code, method } = await connect(clientId, { properties: bearer(token) })
  assert.deepEqual([code, method], [0, METHOD])
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 1 }] })
  assert.deepEqual((await client.next('suback')).granted, [1])
  return client
}

/** Acknowledges every message, and returns the growing list of payloads. */
function collect(client: RawClient): readonly string[] {
  const payloads: string[] = []
  client.onPacket = (packet) => {
    if (packet.cmd !== 'publish') return false
    payloads.push(String(packet.payload))
    if (packet.messageId !== undefined) client.send({ cmd: 'puback', messageId: packet.messageId })
    return true
  }
  return payloads
}

const renew = (client: RawClient, token: string): void =>
  client.send({ cmd: 'auth', reasonCode: REAUTHENTICATE, properties: bearer(token) })

const send = (client: RawClient, topic: string, payload: string, messageId = 1): void =>
  client.send({ cmd: 'publish', topic, payload, qos: 1, messageId, dup: false, retain: false })

const tokenOf = (sub: string, roles: readonly string[], seconds = 600): Promise<string> =>
  issuer.sign({ iss: issuer.url, aud: AUDIENCE, sub, exp: Math.ceil(Date.now() / 1000) + seconds, realm_access: { roles } })

/** Publishes the name of each protocol to the topic 'line', and returns which of them were accepted. */
async function publishOnAll(context: TestScope, token: string, tag: string): Promise<readonly string[]> {
  const user = { username: 'any', password: token }
  const senders = {
    mqtt: async (payload: string) => {
      const { client } = await connect('', { password: Buffer.from(token), username: 'any' })
      send(client, 'line', payload)
      assert.equal((await client.next('puback')).reasonCode, 0)
    },
    kafka: async (value: string) => (await kafkaProducer(context, ports, tag, user)).send({ topic: 'line', messages: [{ value }] }),
    amqp: async (body: string) => {
      const channel = await amqpChannel(context, ports, tag, user)
      channel.on('error', () => {})
      await publish(channel, 'amq.topic', 'line', body)
    },
    rocketmq: async (body: string) => {
      const client = new RocketmqWireClient(context, `127.0.0.1:${ports.rocketmq}`)
      assert.equal((await client.send([messageOf('line', body)], withToken('any', token))).status.code, CODE.OK)
    },
  }
  const accepted: string[] = []
  for (const [protocol, sender] of Object.entries(senders))
    await sender(`${protocol} ${tag}`).then(
      () => accepted.push(protocol),
      () => {},
    )
  return accepted
}

test('the node starts while the issuer is down, and accepts tokens once it is up', async () => {
  const token = await tokenOf('press', ['machines'])
  assert.equal((await connect('early', { properties: bearer(token) })).code, UNAVAILABLE)
  await issuer.start()
  await eventually(async () => assert.equal((await connect('early', { properties: bearer(token) })).code, 0))
})

test('MQTT renews its token ten times, outlives the first one, and loses no message', async () => {
  const first = await tokenOf('press', ['machines'], 12)
  const reader = await subscriber('reader', first, 'plant/count')
  const received = collect(reader)
  const witness = await subscriber('witness', first, 'plant/other')
  const { client: writer } = await connect('writer', { properties: bearer(first) })
  const sent: string[] = []
  writer.onPacket = ({ cmd }) => cmd === 'puback'
  for (let round = 0; round < 10; round++) {
    const token = await issuer.accessToken('press', AUDIENCE)
    for (let at = 0; at < 50; at++) {
      if (at === 25) for (const client of [reader, writer]) renew(client, token)
      sent.push(String(sent.length))
      send(writer, 'plant/count', sent.at(-1) as string, sent.length)
    }
    for (const client of [reader, writer]) assert.equal((await client.next('auth')).reasonCode, 0)
    await until(() => received.length === sent.length)
  }
  assert.equal((await witness.next('disconnect')).reasonCode, EXPIRED)
  send(writer, 'plant/count', 'late')
  await eventually(() => assert.deepEqual(received, [...sent, 'late']))
})

test('a renewal cannot change the user, and applies the groups and expiry of the new token', async () => {
  const token = await tokenOf('press', ['machines'])
  const outcomeOf = async (next: string): Promise<readonly string[]> => {
    const client = await subscriber('renewing', token, 'plant/a')
    renew(client, next)
    return (await client.untilClosed()).map((packet) => `${packet.cmd} ${'reasonCode' in packet ? packet.reasonCode : ''}`)
  }
  const refused = [`disconnect ${NOT_AUTHORIZED}`]
  assert.deepEqual(await outcomeOf(await tokenOf('lathe', ['machines'])), refused)
  assert.deepEqual(await outcomeOf(await tokenOf('press', ['machines'], -5)), refused)
  assert.deepEqual(await outcomeOf(await tokenOf('press', ['guests'])), refused)
  assert.deepEqual(await outcomeOf(await tokenOf('press', ['machines'], 6)), ['auth 0', `disconnect ${EXPIRED}`])
})

test('OAUTHBEARER takes a bare token too, and refuses a malformed message, another user and a token without exp', async () => {
  const token = await tokenOf('press', ['machines'])
  const { exp: _, ...unlimited } = decodeJwt(token)
  const codeOf = async (data: string) =>
    (await connect('', { properties: { authenticationMethod: METHOD, authenticationData: Buffer.from(data) } })).code
  assert.equal(await codeOf(token), 0)
  assert.equal(await codeOf('Bearer'), NOT_AUTHORIZED)
  assert.equal(await codeOf(`n,a=lathe,\u0001auth=Bearer ${token}\u0001\u0001`), NOT_AUTHORIZED)
  assert.equal(await codeOf(await issuer.sign(unlimited)), BAD_TOKEN)
})

test('a rule on groups permits a will message, can be set at runtime, and shows in a diagnosis', async () => {
  const reader = await subscriber('mourner', await tokenOf('press', ['machines']), 'plant/gone')
  const will = { topic: 'plant/gone', payload: Buffer.from('lathe'), qos: 1, retain: false } as const
  const { client } = await connect('lathe', { properties: bearer(await tokenOf('lathe', ['machines'])), will })
  client.destroy()
  assert.equal(String((await reader.next('publish')).payload), 'lathe')

  const rule = { permission: 'allow', action: 'subscribe', topics: ['lobby'], groups: ['guests'] }
  assert.equal((await adminCall(node, 'PUT', '/rules/lobby', rule)).status, 204)
  await subscriber('kiosk', await tokenOf('kiosk', ['guests']), 'lobby')
  const diagnosis = async (clientId: string): Promise<string> =>
    JSON.stringify((await adminCall(node, 'GET', `/diagnosis?clientId=${clientId}&topic=lobby&seconds=0`)).body)
  assert.doesNotMatch(await diagnosis('kiosk'), /denies it/)
  assert.match(await diagnosis('mourner'), /\[\[security\.acl\]\] 3 denies it/)
})

test('one token works on four protocols, by its groups, before and after the issuer rotates its key', async (context) => {
  const all = ['mqtt', 'kafka', 'amqp', 'rocketmq']
  const old = await issuer.accessToken('press', AUDIENCE)
  const received = collect(await subscriber('line', old, 'line'))
  assert.deepEqual(await publishOnAll(context, old, 'before'), all)
  assert.deepEqual(await publishOnAll(context, await issuer.accessToken('kiosk', AUDIENCE), 'guest'), [])

  issuer.rotateKey()
  const rotated = await issuer.accessToken('press', AUDIENCE)
  // The node asks for unknown keys at most every 30 s.
  await until(async () => (await connect('', { properties: bearer(rotated) })).code === 0, { intervalMs: 1_000, timeoutMs: 120_000 })
  assert.deepEqual(await publishOnAll(context, rotated, 'new'), all)
  issuer.stop()
  assert.deepEqual(await publishOnAll(context, old, 'old'), all)
  const expected = ['before', 'new', 'old'].flatMap((tag) => all.map((protocol) => `${protocol} ${tag}`))
  await eventually(() => assert.deepEqual(received.toSorted(), expected.toSorted()))
})
