// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isBlocking } from '../../../../../src/protocol/kafka/client/client-error.ts'
import { KafkaClient } from '../../../../../src/protocol/kafka/client/kafka-client.ts'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { HEARTBEAT } from '../../../../../src/protocol/kafka/group/message/member-messages.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../../../src/protocol/kafka/security/sasl.ts'
import { REMOTE, ScriptedCluster } from './scripted-cluster.ts'

const LOGIN = { mechanism: 'PLAIN', username: 'ann', password: 'secret' } as const

const blocking = (cause: RegExp) => (error: unknown) => isBlocking(error) && cause.test(String(error))
const transient = (cause: RegExp) => (error: unknown) => !isBlocking(error) && cause.test(String(error))
const heartbeat = (client: KafkaClient, generation = 0) =>
  client.request({ host: 'broker.test', port: 1 }, HEARTBEAT, { groupId: 'g', memberId: 'm', generation })

function withSasl(): ScriptedCluster {
  const cluster = new ScriptedCluster()
  cluster.on(HEARTBEAT, () => ({ error: 0 }))
  cluster.on(SASL_HANDSHAKE, () => ({ error: 0, mechanisms: ['PLAIN'] }))
  cluster.on(SASL_AUTHENTICATE, ({ message }) => ({
    error: String(message) === '\0ann\0secret' ? KAFKA_ERROR.none : KAFKA_ERROR.saslAuthenticationFailed,
    message: Buffer.alloc(0),
    lifetimeMs: 10_000,
  }))
  return cluster
}

test('pipelined requests share a connection, keep their order and use the highest common version', async () => {
  const cluster = new ScriptedCluster()
  const seen: string[] = []
  cluster.on({ ...HEARTBEAT, versions: [1, 3] }, ({ generation }, { version }) => {
    seen.push(`${generation} in version ${version}`)
    return { error: generation }
  })
  const client = new KafkaClient(cluster.ports, REMOTE)
  const responses = await Promise.all([1, 2, 3].map((generation) => heartbeat(client, generation)))
  assert.deepEqual(
    responses.map(({ error }) => error),
    [1, 2, 3],
  )
  assert.deepEqual(seen, ['1 in version 3', '2 in version 3', '3 in version 3'])
  assert.equal(cluster.sockets.size, 1)
  client.close()
  assert.deepEqual([cluster.sockets.size, cluster.clock.timerCount], [0, 0])
})

test('a broker without a common version blocks', async () => {
  const cluster = new ScriptedCluster()
  cluster.on({ ...HEARTBEAT, versions: [90, 99] }, () => ({ error: 0 }))
  await assert.rejects(heartbeat(new KafkaClient(cluster.ports, REMOTE)), blocking(/no version of Heartbeat/))
})

test('a timeout fails all requests of its connection, and the next request connects again', async () => {
  const cluster = new ScriptedCluster()
  cluster.on(HEARTBEAT, ({ generation }) => (generation === 1 ? undefined : { error: 0 }))
  const client = new KafkaClient(cluster.ports, REMOTE)
  const rejections = [1, 2].map((generation) => assert.rejects(heartbeat(client, generation), transient(/within 5000 ms/)))
  await cluster.settle(Promise.all(rejections))
  assert.equal((await heartbeat(client, 3)).error, 0)
  assert.equal(cluster.sockets.size, 1)
})

test('bootstrapping passes a broker that is down, but not one whose certificate is untrusted', async () => {
  const cluster = new ScriptedCluster()
  cluster.refusals.set(1, 'ECONNREFUSED')
  assert.equal((await new KafkaClient(cluster.ports, REMOTE).metadata([])).brokers.length, 2)
  cluster.refusals.set(1, 'ERR_TLS_CERT_ALTNAME_INVALID')
  await assert.rejects(new KafkaClient(cluster.ports, REMOTE).metadata([]), blocking(/set server_name/))
})

test('bytes of another protocol fail the connection', async () => {
  const cluster = new ScriptedCluster()
  const rejection = assert.rejects(heartbeat(new KafkaClient(cluster.ports, REMOTE)), transient(/may require TLS/))
  const tlsAlert = Buffer.from('15030300020250', 'hex')
  for (const socket of cluster.sockets) socket.received(tlsAlert)
  await rejection
})

test('a wrong password blocks', async () => {
  const client = new KafkaClient(withSasl().ports, { ...REMOTE, login: { ...LOGIN, password: 'wrong' } })
  await assert.rejects(heartbeat(client), blocking(/SASL_AUTHENTICATION_FAILED/))
})

test('a session is renewed once, on its connection, before it expires', async () => {
  const cluster = withSasl()
  const client = new KafkaClient(cluster.ports, { ...REMOTE, login: LOGIN })
  await heartbeat(client)
  cluster.clock.pass(9_000)
  await Promise.all([heartbeat(client), heartbeat(client)])
  const login = ['SaslHandshake', 'SaslAuthenticate']
  assert.deepEqual(cluster.requests, ['ApiVersions', ...login, 'Heartbeat', ...login, 'Heartbeat', 'Heartbeat'])
})

test('metadata is cached until it is invalidated or old', async () => {
  const cluster = new ScriptedCluster()
  const client = new KafkaClient(cluster.ports, REMOTE)
  const leader = async () => (await client.topics(['t']))[0]?.partitions[0]?.leader?.port
  assert.equal(await leader(), 1)
  cluster.leaders = [2]
  assert.equal(await leader(), 1)
  client.invalidate('t')
  assert.equal(await leader(), 2)
  cluster.leaders = [1]
  cluster.clock.pass(30_000)
  assert.equal(await leader(), 1)
})
