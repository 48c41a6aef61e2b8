// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { InputLimitedSocket } from '../../../src/runtime/source/input-limited-socket.ts'

test('a database that sends without end is cut off before a client has to keep more than a mebibyte', async (context) => {
  const page = Buffer.alloc(256 * 1024)
  const send = (socket: Socket): void => {
    while (!socket.destroyed && socket.write(page));
  }
  const server = createServer((socket) => {
    socket.on('error', () => undefined).on('drain', () => send(socket))
    send(socket)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => server.close())
  const client = new InputLimitedSocket().connect({ port: (server.address() as AddressInfo).port, host: '127.0.0.1' })
  let bytes = 0
  client.on('data', (chunk) => {
    bytes += chunk.length
  })
  const [error] = await once(client, 'error')
  assert.match(error.message, /too large for a user record/)
  assert.ok(bytes <= 1024 * 1024, `${bytes} bytes were taken`)
})
