// SPDX-License-Identifier: Apache-2.0
// Which connection is evicted for a new one, and the response that it gets.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { it } from 'node:test'
import { limitConnections } from '../../../src/server/connection-limit.ts'

it('evicts a slow sender with a 503 that names the limit, and spares a request that is being answered', async (context) => {
  const server = createServer()
  limitConnections(server, 2)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => server.close().closeAllConnections())
  const send = async (body: string) => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
    socket.write(`POST / HTTP/1.1\r\nhost: a\r\nconnection: close\r\ncontent-length: 2\r\n\r\n${body}`)
    const [, response] = await once(server, 'request')
    return { response, received: text(socket) }
  }
  const [first, slow, last] = [await send('ab'), await send('a'), await send('ab')]
  assert.match(await slow.received, /^HTTP\/1.1 503 .*at most 2 connections/s)
  for (const { response, received } of [first, last]) {
    response.end()
    assert.match(await received, /^HTTP\/1.1 200/)
  }
})
