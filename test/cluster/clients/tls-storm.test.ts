// SPDX-License-Identifier: Apache-2.0
// Admission of TLS handshakes on a real node.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { Duplex } from 'node:stream'
import { it } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { gather, idleTally, Peer } from '../../bench/table/peer.ts'
import { Authority } from '../certificates.ts'
import { until } from '../eventually.ts'
import { sockets } from '../process-figures.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const DEPARTED = 1000
const WAITING = 500

const clientHello = (): Promise<Buffer> => new Promise((write) => connectTls({ socket: new Duplex({ read() {}, write }) }))

it('after a pause, a node answers the handshakes of waiting devices, and skips those of devices that have left', async (context) => {
  const directory = temporaryDirectory(context)
  const authority = new Authority(directory)
  const { cert, key } = authority.issue('broker')
  const endpoint = { port: await freePort(), ca: readFileSync(authority.cert) }
  const settings = [`mqtt.tls_port=${endpoint.port}`, `tls.cert=${cert}`, `tls.key=${key}`, 'mqtt.max_connect_rate=0']
  const node = await ServerProcess.start({ directory, settings, context })
  const logIn = (id: string): Promise<Peer> => until(() => Peer.connect(endpoint, id, 4, idleTally()).catch(() => false as const))
  const bystander = await logIn('bystander')
  const socketsBefore = sockets(node)
  const hello = await clientHello()

  process.kill(node.pid, 'SIGSTOP')
  const departed = await gather(DEPARTED, async () => {
    const socket = connect({ port: endpoint.port, host: '127.0.0.1' }).on('error', () => {})
    await once(socket.end(hello).resume(), 'finish')
    return socket
  })
  const waiting = Array.from({ length: WAITING }, (_, at) => logIn(`device-${at}`))
  process.kill(node.pid, 'SIGCONT')

  await bystander.subscribe(['a'], 1)
  for (const device of await Promise.all(waiting)) device.close()
  await until(() => departed.every(({ closed }) => closed) && sockets(node) <= socketsBefore)
  assert.equal(departed.filter(({ bytesRead }) => bytesRead > 0).length, 0)
})
