// SPDX-License-Identifier: Apache-2.0
// Limits, bans and certificates apply to QUIC clients as to TLS clients.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Authority, type IssuedPair, replacePair } from '../certificates.ts'
import { ConnectorApi } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { metric, untilMetric } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { freePortsFrom } from '../server-process.ts'
import { connect, exchange, message, planQuic, publish, QUIC_TEST, startQuic } from './quic-node.ts'
import { startRelay } from './udp-relay.ts'

const CONNECTIONS = 'robustmq_listener_connections{listener="quic"}'
const CLOSED = /closed while waiting for connack/

async function quicClients(api: ConnectorApi, field: string): Promise<readonly unknown[]> {
  const { data } = (await api.ask('GET', '/clients?listener=quic')) as { readonly data: readonly Record<string, unknown>[] }
  return data.map((client) => client[field])
}

for (const workers of [1, 2]) {
  test(`the client list, limits and bans use the client's address, with workers = ${workers}`, QUIC_TEST, async (context) => {
    const settings = ['mqtt.connections_per_ip_max=4', `broker.workers=${workers}`, `grpc_port=${await freePortsFrom(3)}`]
    const { server, bridge, port, startBridge } = await startQuic(context, [...settings, 'mqtt.max_connect_rate=4'])
    const api = await ConnectorApi.login(server.httpPort)
    const from = async (host: string) => {
      const relay = await startRelay(context, port)
      return { source: await relay.moveTo(host), ...(await startBridge('-server', relay.address)) }
    }
    const remote = await from('127.0.0.9')
    const client = await connect(remote, 'remote')
    assert.deepEqual(await quicClients(api, 'address'), [remote.source])
    assert.equal(await metric(server, CONNECTIONS), 1)

    for (const name of ['second', 'third', 'fourth']) await connect(await from('127.0.0.9'), name)
    await assert.rejects(connect(await from('127.0.0.9'), 'fifth'), CLOSED)
    await exchange(bridge, server)

    await api.ask('POST', '/bans', { kind: 'address', value: '127.0.0.9' })
    await client.untilClosed()
    await untilMetric(server, CONNECTIONS, (count) => count === 0)
    const { connack } = await RawClient.connect((await from('127.0.0.9')).port, 'remote', { protocolVersion: 5 })
    assert.equal(connack.reasonCode, 0x8a)

    const overQuic = await connect(bridge, 'roamer')
    await connect(server, 'roamer')
    assert.equal((await overQuic.next('disconnect')).reasonCode, 0x8e)
    assert.equal(await server.stop(), 0)
  })
}

test('another ALPN protocol is refused, and a renewed certificate is served without disconnecting anyone', QUIC_TEST, async (context) => {
  const { server, bridge, pair, authority, startBridge } = await startQuic(context)
  await assert.rejects(connect(await startBridge('-alpn', 'h3'), 'browser'), CLOSED)
  await server.untilWritten('does not offer the ALPN protocol')
  const early = await connect(bridge, 'early')
  replacePair(pair, authority.issue('renewed'))
  process.kill(server.pid, 'SIGHUP')
  await eventually(async () => {
    await connect(bridge, 'late')
    assert.match(bridge.output(), /server=renewed/)
  })
  await publish(early, message('still/here', ''))
})

test('client certificates are verified, name the user and can be revoked', QUIC_TEST, async (context) => {
  const { directory, authority, startNode, startBridge } = await planQuic(context)
  const [good, stolen, crl] = [authority.issue('good'), authority.issue('stolen'), join(directory, 'clients.crl')]
  writeFileSync(crl, authority.revocationList([]))
  const server = await startNode([`tls.ca=${authority.cert}`, `tls.crl=${crl}`, 'tls.verify_client=required', 'tls.identity=cn'])
  const presenting = ({ cert, key }: IssuedPair) => startBridge('-cert', cert, '-key', key)
  await assert.rejects(connect(await startBridge(), 'none'), CLOSED)
  for (const invalid of [new Authority(directory, 'foreign').issue('good'), authority.issue('expired', { days: -1 })])
    await assert.rejects(connect(await presenting(invalid), 'invalid'), CLOSED)

  const [owner, thief] = [await presenting(good), await presenting(stolen)]
  const bystander = await connect(owner, 'a')
  const revoked = [await connect(thief, 'b'), await connect(thief, 'c')]
  await until(() => thief.output().includes('resumed=true'))
  assert.deepEqual(await quicClients(await ConnectorApi.login(server.httpPort), 'username'), ['good', 'stolen', 'stolen'])

  writeFileSync(crl, authority.revocationList([stolen]))
  process.kill(server.pid, 'SIGHUP')
  for (const client of revoked) await client.untilClosed()
  await server.untilWritten('its certificate was revoked')
  for (const attempt of ['first', 'second']) await assert.rejects(connect(thief, attempt), CLOSED)
  await publish(bystander, message('still/here', ''))
  await connect(owner, 'd')
})
