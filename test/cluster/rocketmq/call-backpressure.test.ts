// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { SendMessageRequest } from '#contract/proto/generated/rocketmq'
import { CALL_WINDOW } from '../../../src/protocol/rocketmq/connection/call-window.ts'
import { until } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { messageOf, RocketmqWireClient } from './wire-client.ts'

const CONNECTIONS = 16
const CALLS = 512
/** Larger than an HTTP/2 frame, so that the requests of a connection interleave. */
const REQUEST = SendMessageRequest.encode({ messages: [messageOf('t', Buffer.alloc(16 * 1024))] })

test('producers whose open calls exceed the memory limit are slowed down, and all messages are accepted', async (context) => {
  const port = await freePort()
  const environment = { NODE_OPTIONS: '--max-old-space-size=512' }
  await ServerProcess.start({ directory: temporaryDirectory(context), settings: [`rocketmq.port=${port}`], environment, context })
  const clients = Array.from({ length: CONNECTIONS }, () => new RocketmqWireClient(context, `127.0.0.1:${port}`))
  const limits = new Set<number | undefined>()
  let accepted = 0
  const send = async (client: RocketmqWireClient): Promise<void> => {
    for (; !client.session.destroyed; await nextTurn())
      if ((await client.status('SendMessage', REQUEST).catch(() => undefined))?.message === 'OK') return void accepted++
  }
  await Promise.all(clients.map(send))

  for (const client of clients) {
    client.session.on('remoteSettings', ({ maxConcurrentStreams }) => limits.add(maxConcurrentStreams))
    for (let call = 1; call < CALLS; call++) void send(client)
  }
  await until(() => accepted === CONNECTIONS * CALLS)
  assert.ok(limits.has(CALL_WINDOW.min))
  await until(() => clients.every(({ session }) => session.remoteSettings.maxConcurrentStreams === CALL_WINDOW.max))
})
