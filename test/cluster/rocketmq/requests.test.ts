// SPDX-License-Identifier: Apache-2.0
// Authentication, TLS, and the status codes of requests that the broker refuses.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { deflateSync, gzipSync } from 'node:zlib'
import { SignJWT } from 'jose'
import { type Message, StatusResponse, TelemetryCommand } from '#contract/proto/generated/rocketmq'
import type { MessageInit } from '#contract/proto/message-codec'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { CLIENT_TYPE, ENCODING, MESSAGE_TYPE, timeOf } from '../../../src/protocol/rocketmq/wire.ts'
import { Authority, withoutOpenssl } from '../certificates.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { untilMetric } from '../process-figures.ts'
import { freePort, type TestScope, temporaryDirectory } from '../server-process.ts'
import { type RocketmqNode, startClient, startRocketmqNode, withoutClient } from './clients.ts'
import { grpcFrame, messageOf, RocketmqWireClient, signed, withToken } from './wire-client.ts'

const JWT_SECRET = 'a secret of at least thirty-two bytes'
const CONFIG = `
authentication.jwt = [{ name = "tokens", secret = "${JWT_SECRET}", leeway = "0s" }]
security.login_attempts_max = 0
security.users = [{ user_name = "shop", password = "secret" }]
security.acl = [{ permission = "deny", action = "all", topics = ["private/#"] }]
rocketmq.topic = [{ name = "alias", filter = "private/a" }, { name = "view", filter = "plant/+" }]
topic = [{ filter = "typed", schema = "number" }, { filter = "volatile", storage = "memory" }]
`
const SHOP = signed('shop', 'secret')
const HOUR_MS = 3_600_000
const OVERSIZED = Buffer.alloc((4 << 20) + 1)
const EMPTY = Buffer.alloc(0)
const LATER = timeOf(Date.now() + HOUR_MS)
const BUFFERED = 'robustmq_rocketmq_buffered_bytes'

const withProperty = (key: string, value: string): MessageInit<Message> => ({ ...messageOf('t', 'x'), userProperties: [{ key, value }] })

const MESSAGES: readonly (readonly [keyof typeof CODE, MessageInit<Message>])[] = [
  ['ILLEGAL_TOPIC', messageOf('a b', 'x')],
  ['FORBIDDEN', messageOf('private', 'x')],
  ['FORBIDDEN', messageOf('alias', 'x')],
  ['FORBIDDEN', messageOf('view', 'x')],
  ['MESSAGE_BODY_TOO_LARGE', messageOf('t', OVERSIZED)],
  ['MESSAGE_BODY_TOO_LARGE', messageOf('t', gzipSync(OVERSIZED), { bodyEncoding: ENCODING.gzip })],
  ['MESSAGE_BODY_TOO_LARGE', messageOf('t', deflateSync(OVERSIZED), { bodyEncoding: ENCODING.gzip })],
  ['MESSAGE_CORRUPTED', messageOf('t', 'not gzip', { bodyEncoding: ENCODING.gzip })],
  ['MESSAGE_PROPERTIES_TOO_LARGE', withProperty('k', 'v'.repeat(70_000))],
  ['ILLEGAL_MESSAGE_PROPERTY_KEY', withProperty('rocketmq.tag', 'v')],
  ['ILLEGAL_MESSAGE_KEY', messageOf('t', 'x', { keys: ['\0'] })],
  ['ILLEGAL_MESSAGE_TAG', messageOf('t', 'x', { tag: 'a||b' })],
  ['ILLEGAL_MESSAGE_ID', messageOf('t', 'x', { messageId: '' })],
  ['ILLEGAL_MESSAGE_GROUP', messageOf('t', 'x', { messageType: MESSAGE_TYPE.fifo })],
  ['ILLEGAL_DELIVERY_TIME', messageOf('t', 'x', { deliveryTimestamp: timeOf(1e14) })],
  ['MESSAGE_PROPERTY_CONFLICT_WITH_TYPE', messageOf('t', 'x', { messageGroup: 'g', deliveryTimestamp: LATER })],
  ['UNSUPPORTED', messageOf('t', 'x', { messageType: 6 })],
  ['BAD_REQUEST', messageOf('typed', 'x')],
  ['BAD_REQUEST', messageOf('typed', 'x', { deliveryTimestamp: LATER })],
  ['BAD_REQUEST', messageOf('typed', 'x', { messageType: MESSAGE_TYPE.transaction })],
  ['OK', messageOf('volatile', 'x')],
  ['OK', messageOf('typed', deflateSync('42'), { bodyEncoding: ENCODING.gzip })],
  ['OK', messageOf('typed', gzipSync('42'), { bodyEncoding: ENCODING.gzip })],
]

/** Changes to a valid message of the official client. */
const REFUSED_SENDS: readonly (readonly [keyof typeof CODE, object])[] = [
  ['FORBIDDEN', { topic: 'alias' }],
  ['ILLEGAL_TOPIC', { topic: 'a/b' }],
  ['BAD_REQUEST', { topic: 'typed' }],
  ['ILLEGAL_DELIVERY_TIME', { delay: 1e12 }],
  ['MESSAGE_PROPERTIES_TOO_LARGE', { properties: new Map([['k', 'v'.repeat(70_000)]]) }],
]

const LOGINS: readonly (readonly [RegExp, Readonly<Record<string, string>>])[] = [
  [/^20000/, SHOP],
  [/^40100 .*wrong user name or password/, signed('shop', 'wrong')],
  [/^40100 .*wrong user name or password/, signed('nobody', '')],
  [/^20000/, signed('shop//Rocketmq', 'secret', Date.now() + 8 * HOUR_MS)],
  [/^40100 .*clock/, signed('shop', 'secret', Date.now() - 16 * HOUR_MS)],
  [/^40100 .*pass it as the security token/, signed('hashed', PASSWORD)],
  [/^20000/, withToken('hashed', PASSWORD)],
  [/^40100 .*wrong user name or password/, withToken('hashed', 'wrong')],
  [/^40100 .*set an access key/, {}],
  [/^40017/, { ...SHOP, 'x-mq-client-id': '' }],
  [/^50500 namespaces/, { ...SHOP, 'x-mq-namespace': 'tenant' }],
]

const CHECKS: Readonly<Record<string, (client: RocketmqWireClient, node: RocketmqNode, scope: TestScope) => Promise<void>>> = {
  'each call of a connection is authenticated': async (client) => {
    for (const [expected, headers] of LOGINS) {
      const { code, message } = await client.status('Heartbeat', EMPTY, headers)
      assert.match(`${code} ${message}`, expected)
    }
  },
  'an invalid message gets its status code': async (client) => {
    for (const [code, message] of MESSAGES) {
      const { status } = await client.send([message], SHOP)
      assert.equal(status.code, CODE[code], `${code}: ${status.message}`)
    }
  },
  'malformed, unsupported and huge requests fail alone': async (client) => {
    assert.equal((await client.status('SendMessage', Buffer.of(0x0a, 0xff), SHOP)).code, CODE.BAD_REQUEST)
    assert.equal((await client.status('PullMessage', EMPTY, SHOP)).code, CODE.NOT_IMPLEMENTED)
    const pullConsumer = TelemetryCommand.encode({ settings: { clientType: 4 } })
    assert.equal((await client.status('Telemetry', pullConsumer, SHOP)).code, CODE.UNRECOGNIZED_CLIENT_TYPE)
    for (const method of ['SendMessage', 'Telemetry'])
      await assert.rejects(client.call(method, EMPTY, { ...SHOP, 'grpc-encoding': 'gzip' }), /gRPC status 12/)
    await assert.rejects(client.call('Unknown', EMPTY, SHOP), /gRPC status 12/)
    await assert.rejects(client.call('SendMessage', Buffer.alloc(21 << 20), SHOP), /gRPC status 8/)
    assert.equal((await client.status('Heartbeat', EMPTY, SHOP)).code, CODE.OK)
  },
  'a client of the remoting protocol is disconnected, and the log says why': async (_client, { endpoints, process }) => {
    const socket = connect(Number(endpoints.split(':')[1]), '127.0.0.1').on('error', () => {})
    socket.resume().write('\0\0\0\x22\0\0\0\x1e{"code":105,"language":"JAVA"}')
    await until(() => socket.closed, { timeoutMs: 20_000 })
    await process.untilWritten('it uses the remoting protocol')
  },
  'TLS on the plaintext port is named in the log': async (_client, { endpoints, process }) => {
    await once(connectTls(Number(endpoints.split(':')[1]), '127.0.0.1'), 'error')
    await process.untilWritten('it uses TLS on the plaintext port')
  },
  'incomplete requests have a memory limit, and other clients continue': async (client, node, scope) => {
    const stalled = new RocketmqWireClient(scope, node.endpoints)
    const incomplete = grpcFrame(Buffer.alloc(16 << 20)).subarray(0, -1)
    const streams = Array.from({ length: 17 }, () => stalled.open('SendMessage', SHOP).resume())
    for (const stream of streams) stream.write(incomplete)
    await until(() => streams.some(({ closed }) => closed))
    assert.equal((await client.send([messageOf('t', 'x')], SHOP)).status.code, CODE.OK)
    stalled.session.destroy()
    await untilMetric(node.process, BUFFERED, (bytes) => bytes === 0)
  },
  'a complete request counts as buffered until the client half-closes': async (client, node) => {
    const stream = client.open('Heartbeat', SHOP).resume()
    const frame = grpcFrame(Buffer.alloc(100_000))
    stream.write(frame)
    await untilMetric(node.process, BUFFERED, (bytes) => bytes === frame.length)
    stream.end()
    await untilMetric(node.process, BUFFERED, (bytes) => bytes === 0)
  },
  'decompressed bodies have a memory limit': async (client) => {
    const message = messageOf('t', gzipSync(OVERSIZED.subarray(1)), { bodyEncoding: ENCODING.gzip })
    const send = async (): Promise<number> => (await client.send([message], SHOP)).status.code
    assert.equal(await send(), CODE.OK)
    assert.deepEqual(new Set(await Promise.all(Array.from({ length: 100 }, send))), new Set([CODE.OK, CODE.TOO_MANY_REQUESTS]))
    assert.equal(await send(), CODE.OK)
  },
  'a telemetry stream ends when its token expires': async (client) => {
    const token = await new SignJWT({ sub: 'app' })
      .setProtectedHeader({ alg: 'HS256' })
      .setExpirationTime('4s')
      .sign(Buffer.from(JWT_SECRET))
    const stream = client.open('Telemetry', withToken('app', token))
    stream.write(grpcFrame(TelemetryCommand.encode({ settings: { clientType: CLIENT_TYPE.producer } })))
    const [answer] = (await once(stream, 'data')) as [Buffer]
    assert.equal(StatusResponse.decode(answer.subarray(5)).status.message, 'OK')
    await until(() => stream.readableEnded)
  },
  'a request with millions of messages is refused before they are decoded': async (client) => {
    const { code } = await client.status('SendMessage', Buffer.alloc(6_000_000, Buffer.of(0x0a, 0)), SHOP)
    assert.equal(code, CODE.PAYLOAD_TOO_LARGE)
  },
  'the topics that a telemetry stream keeps count against the budget until it ends': async (client, node) => {
    const topics = Array.from({ length: 10_000 }, (_, at) => ({ name: `t${at}` }))
    const stream = client.open('Telemetry', SHOP)
    stream.write(grpcFrame(TelemetryCommand.encode({ settings: { clientType: CLIENT_TYPE.producer, publishing: { topics } } })))
    await once(stream, 'data')
    await untilMetric(node.process, BUFFERED, (bytes) => bytes > 100 * topics.length)
    stream.end()
    await untilMetric(node.process, BUFFERED, (bytes) => bytes === 0)
  },
  'an idle telemetry stream holds little memory, and ends cleanly at shutdown': async (client, node) => {
    const stream = client.open('Telemetry', SHOP)
    stream.write(grpcFrame(TelemetryCommand.encode({ settings: { clientType: CLIENT_TYPE.producer } })))
    await once(stream, 'data')
    await untilMetric(node.process, BUFFERED, (bytes) => bytes < 8192)
    const ended = once(stream, 'trailers').finally(() => stream.end())
    assert.equal(await node.process.stop(), 0)
    assert.equal((await ended)[0]['grpc-status'], '0')
  },
}

test('requests over TLS', { skip: withoutOpenssl }, async (context) => {
  const authority = new Authority(temporaryDirectory(context))
  const { cert, key } = authority.issue('server')
  const port = await freePort()
  const settings = [
    `admin.password=${PASSWORD}`,
    `rocketmq.tls_port=${port}`,
    `tls.cert=${cert}`,
    `tls.key=${key}`,
    'mqtt.tls_port=0',
    'mqtt.wss_port=0',
  ]
  const node = await startRocketmqNode(context, { config: CONFIG, settings })
  const api = await ConnectorApi.login(node.process.httpPort)
  await api.ask('POST', '/users', { username: 'hashed', password: PASSWORD, signingKey: false })
  await api.ask('POST', '/schemas/number', { type: 'json', schema: '{"type": "number"}' })
  const tls = { ca: readFileSync(authority.cert), servername: 'localhost' }
  await context.test('the official client reports each refusal', { skip: withoutClient }, async (scope) => {
    // The client's only way to trust another authority. Its copy of grpc-js reads the variable when it is loaded.
    process.env['GRPC_DEFAULT_SSL_ROOTS_FILE_PATH'] = authority.cert
    const options = { endpoints: `localhost:${port}`, sslEnabled: true }
    const message = { topic: 't', body: Buffer.from('x') }
    for (const sessionCredentials of [
      { accessKey: 'shop', accessSecret: 'secret' },
      { accessKey: 'hashed', accessSecret: PASSWORD, securityToken: PASSWORD },
    ]) {
      const producer = await startClient(scope, 'Producer', { ...options, topic: 't', sessionCredentials })
      for (const [code, change] of REFUSED_SENDS) await assert.rejects(producer.send({ ...message, ...change }), { code: CODE[code] })
      await assert.rejects(producer.send({ ...message, body: OVERSIZED }), /max size=4194304/)
      await producer.send(message)
    }
    const stranger = await startClient(scope, 'Producer', { ...options, sessionCredentials: { accessKey: 'shop', accessSecret: 'wrong' } })
    await assert.rejects(stranger.send(message), { code: CODE.UNAUTHORIZED })
  })
  for (const [name, check] of Object.entries(CHECKS))
    await context.test(name, (scope) => check(new RocketmqWireClient(scope, `127.0.0.1:${port}`, tls), node, scope))
})
