// SPDX-License-Identifier: Apache-2.0
// A connection that yields between costly schema validations keeps every message, in order, on every transport.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { WebSocket } from 'ws'
import { Client } from '../../conformance/harness/client.ts'
import { encodeConnect, encodePublish } from '../../conformance/harness/wire.ts'
import { times } from '../../unit/schema/languages.ts'
import { Authority, withoutOpenssl } from '../certificates.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const HOST = '127.0.0.1'
const SCHEMA = JSON.stringify({ items: { oneOf: times(2500, (at) => ({ required: [`p${at}`] })) } })
const COSTLY = times(12, (at) => JSON.stringify(times(300, () => ({ p7: at }))))
/** More than a paused reader buffers. */
const LARGE = 'x'.repeat(400_000)

test('pipelined publishes against a costly schema', { skip: withoutOpenssl }, async (context) => {
  const pair = new Authority(temporaryDirectory(context)).issue('broker')
  const [wsPort, tlsPort] = [await freePort(), await freePort()]
  const topics = JSON.stringify([{ filter: 'in/checked', schema: 'costly', on_invalid: 'count' }])
  const settings = [
    `admin.password=${PASSWORD}`,
    `mqtt.ws_port=${wsPort}`,
    `mqtt.tls_port=${tlsPort}`,
    `tls.cert=${pair.cert}`,
    `tls.key=${pair.key}`,
    `topic=${topics}`,
  ]
  const server = await ServerProcess.start({ context, directory: temporaryDirectory(context), settings })
  const key = await (await ConnectorApi.login(server.httpPort)).createKey('test', 'admin')
  const registered = await fetch(`http://${HOST}:${server.httpPort}/api/v1/schemas/costly`, {
    method: 'POST',
    headers: { authorization: `Bearer test:${key}` },
    body: JSON.stringify({ type: 'json', schema: SCHEMA }),
  })
  assert.ok(registered.ok)
  const watcher = await Client.open(server.port)
  context.after(() => watcher.destroy())
  await watcher.connect({ clientId: 'watcher' })
  await watcher.subscribe('in/#', 1)

  const hello = (clientId: string): Buffer => encodeConnect({ version: 5, clientId })
  const payloads = [...COSTLY, LARGE, ...COSTLY.slice(0, 3), 'end']
  const packets = payloads.map((payload, at) => encodePublish(5, { topic: 'in/checked', payload, qos: 1, packetId: at + 1 }))
  const expectAll = async (): Promise<void> =>
    assert.deepEqual(
      (await watcher.receiveUntil('end')).map(({ payload }) => payload),
      payloads,
    )

  const sockets = { TCP: () => connect(server.port, HOST), TLS: () => connectTls(tlsPort, HOST, { rejectUnauthorized: false }) }
  for (const [name, open] of Object.entries(sockets)) {
    await context.test(`${name}, followed by a half-close`, async () => {
      const socket = open()
      socket.end(Buffer.concat([hello(name), ...packets])).resume()
      await Promise.all([expectAll(), once(socket, 'close')])
    })
  }

  await context.test('WebSocket, followed by a close', async () => {
    const socket = new WebSocket(`ws://${HOST}:${wsPort}/mqtt`, 'mqtt')
    await once(socket, 'open')
    socket.send(hello('ws'))
    await once(socket, 'message')
    for (const packet of packets) socket.send(packet)
    socket.close()
    await expectAll()
  })
})
