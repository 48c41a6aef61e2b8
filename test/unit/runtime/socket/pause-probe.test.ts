// SPDX-License-Identifier: Apache-2.0
// A paused socket is not polled, but its loss is still reported.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import type { Channel, ChannelHandler } from '#base/port/network'
import { IGNORING_HANDLER } from '../../../../src/broker/listener/acceptor.ts'
import { SocketChannel } from '../../../../src/runtime/socket/socket-channel.ts'
import { until } from '../../../cluster/eventually.ts'

/** Resolves with a paused channel whose peer has sent one chunk that Node has read, one that it has not, and a reset. */
async function resetChannel(context: TestContext, handler: Partial<ChannelHandler>): Promise<Channel> {
  const server = createServer({ highWaterMark: 1 }).listen(0, '127.0.0.1')
  context.after(() => void server.close())
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [socket] = (await once(server, 'connection')) as [Socket]
  const channel = await new Promise<Channel>((resolve) =>
    SocketChannel.open(socket, 'tcp', undefined, (opened) => {
      opened.pause()
      resolve(opened)
      return { ...IGNORING_HANDLER, ...handler }
    }),
  )
  client.setNoDelay().write('one ')
  await until(() => socket.readableLength > 0)
  client.write('two', () => client.resetAndDestroy())
  await once(client, 'close')
  context.after(() => channel.destroy())
  return channel
}

test('a reset behind unread input closes a paused channel', async (context) => {
  const errors: (Error | undefined)[] = []
  await resetChannel(context, { onClose: (error) => void errors.push(error) })
  assert.match((await until(() => errors[0])).message, /ECONNRESET|EPIPE/)
})

test('a handler that accepts a broken connection still gets its input', { skip: process.platform !== 'linux' }, async (context) => {
  const events: string[] = []
  const channel = await resetChannel(context, {
    onBroken: () => void events.push('broken '),
    onData: (chunk) => void events.push(String(chunk)),
    onEnd: () => void events.push('.'),
  })
  await until(() => {
    channel.probe?.()
    return events.length > 0
  })
  channel.resume()
  await until(() => events.includes('.'))
  assert.equal(events.join(''), 'broken one two.')
})
