// SPDX-License-Identifier: Apache-2.0
// A paused socket is not polled, but its loss is still reported.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { IGNORING_HANDLER } from '../../../../src/broker/listener/acceptor.ts'
import { SocketChannel } from '../../../../src/runtime/socket/socket-channel.ts'
import { until } from '../../../cluster/eventually.ts'

test('a reset behind unread input closes a paused channel', async (context) => {
  const server = createServer({ highWaterMark: 1 }).listen(0, '127.0.0.1')
  context.after(() => void server.close())
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [socket] = (await once(server, 'connection')) as [Socket]
  const errors: (Error | undefined)[] = []
  SocketChannel.open(socket, 'tcp', undefined, (channel) => {
    channel.pause()
    return { ...IGNORING_HANDLER, onClose: (error) => void errors.push(error) }
  })
  client.write('unread')
  await until(() => socket.readableLength > 0)
  client.resetAndDestroy()
  assert.match((await until(() => errors[0])).message, /ECONNRESET|EPIPE/)
})
