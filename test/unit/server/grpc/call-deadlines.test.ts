// SPDX-License-Identifier: Apache-2.0
// The deadline that a client's grpc-timeout header gives a call.
import assert from 'node:assert/strict'
import { connect } from 'node:http2'
import { Duplex } from 'node:stream'
import { it, type TestContext } from 'node:test'
import type { Channel } from '#base/port/network'
import { serveGrpc } from '../../../../src/server/grpc/channel-server.ts'

const SERVICE = { name: 'test', methods: [], bidirectionalMethods: ['Stream'], longLivedMethods: [], requestBytesMax: 1024, callsMax: 8 }
const DAY_MS = 86_400_000

/** Opens a stream over a connection in memory, and resolves with the time that the server gives it. */
function remainingMsOf(context: TestContext, timeout: string): Promise<number> {
  return new Promise((resolve) => {
    const ignore = (): void => {}
    const socket = new Duplex({
      read: ignore,
      write(chunk: Buffer, _encoding, done) {
        server.onData(Buffer.from(chunk))
        setImmediate(done)
      },
    })
    const channel: Channel = {
      transport: 'tcp',
      remote: '127.0.0.1:50000',
      certificate: undefined,
      write: (bytes) => void setImmediate(() => socket.push(bytes)),
      queuedBytes: () => 0,
      pause: ignore,
      resume: ignore,
      setHandler: ignore,
      end: ignore,
      destroy: ignore,
    }
    const server = serveGrpc(channel, SERVICE, {
      onCall: ignore,
      onStream: (_method, call) => resolve(call.deadlineMs - Date.now()),
      onBuffered: ignore,
      isOverBudget: false,
    })
    const client = connect('http://localhost', { createConnection: () => socket })
    client.request({ ':method': 'POST', ':path': '/test/Stream', 'content-type': 'application/grpc', 'grpc-timeout': timeout })
    context.after(() => {
      client.destroy()
      server.onClose(undefined)
    })
  })
}

it('a timeout that overflows 32 bits of milliseconds is no deadline', async (context) => {
  for (const timeout of ['31535999M', '597H', '2147484S']) assert.equal(await remainingMsOf(context, timeout), Number.POSITIVE_INFINITY)
})

it('a shorter timeout is the deadline', async (context) => {
  for (const [timeout, days] of Object.entries({ '576H': 24, '86400000m': 1 }))
    assert.equal(Math.round((await remainingMsOf(context, timeout)) / DAY_MS), days)
})
