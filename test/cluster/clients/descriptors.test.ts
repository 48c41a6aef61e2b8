// SPDX-License-Identifier: Apache-2.0
// A node with more clients than file descriptors reserves some for files, keeps its connections and rejects new ones.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { metric } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const LIMIT = 1024
const CLIENTS = 1100

test('1,100 clients at a limit of 1,024 descriptors: the node reports its capacity and serves that many', async (context) => {
  const prefix = ['sh', '-c', `ulimit -n ${LIMIT} && exec "$@"`, 'sh']
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), prefix, context })
  await server.untilWritten('possible=')
  const possible = Number(/possible=(\d+)/.exec(server.stderr)?.[1])
  assert.ok(possible > LIMIT / 2 && possible < LIMIT, `room for ${possible} connections`)
  const clients: RawClient[] = []
  for (let at = 0; at < CLIENTS; at++) {
    const client = await RawClient.open(server.port)
    clients.push(client)
  }
  const [refused, connected] = [clients.slice(possible), clients.slice(0, possible)]
  await Promise.all(refused.map((client) => client.untilClosed()))
  assert.equal((await fetch(`http://127.0.0.1:${server.httpPort}/health/ready`)).status, 200)
  assert.equal(await metric(server, 'robustmq_connections_refused_total'), CLIENTS - possible)
  await server.untilWritten('a connection was closed: the node is at its connection limit')
  for (const client of connected.slice(0, 10)) {
    client.send({ cmd: 'connect', protocolId: 'MQTT', protocolVersion: 4, clean: true, clientId: '', keepalive: 0 })
    assert.equal((await client.next('connack')).returnCode, 0)
  }
  for (const client of clients) client.destroy()
  assert.equal(await server.stop(), 0)
})
