// SPDX-License-Identifier: Apache-2.0
// The answers to malformed and late HTTP requests.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { it, type TestContext } from 'node:test'
import { NodeClock } from '#runtime'
import { answerClientErrors } from '../../../src/server/client-errors.ts'

const TIMEOUT_MS = 20
const HEAD = 'GET / HTTP/1.1\r\nHost: a\r\n'

/** The server stalls beyond its timeouts after it has accepted the connection, and before it reads the request. */
async function statusesAfterStall(context: TestContext, request: string): Promise<string[]> {
  const limits = { connectionsCheckingInterval: 5, maxHeaderSize: 1024 }
  const server = createServer(limits, (incoming, response) => incoming.resume().on('end', () => response.end()))
  answerClientErrors(server, new NodeClock())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => server.close())
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  await Promise.all([once(client, 'connect'), once(server, 'connection')])
  Object.assign(server, { headersTimeout: TIMEOUT_MS, requestTimeout: TIMEOUT_MS })
  client.write(request)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * TIMEOUT_MS)
  return (await text(client)).match(/(?<=^HTTP\/1.1 )\d+/gm) ?? []
}

for (const [name, request, statuses] of [
  ['a request that arrived during a stall', `${HEAD}Connection: close\r\n\r\n`, ['200']],
  ['incomplete headers', HEAD, ['408']],
  ['an incomplete body', `${HEAD}Content-Length: 2\r\n\r\nx`, ['408']],
  ['a complete and an incomplete request', `${HEAD}\r\n${HEAD}`, ['200', '408']],
  ['oversized headers', `${HEAD}A: ${'x'.repeat(2000)}\r\n\r\n`, ['431']],
  ['another protocol', '\x10\x00', ['400']],
] as const)
  it(`answers ${name} with ${statuses.join(' and ')}`, async (context) => {
    assert.deepEqual(await statusesAfterStall(context, request), statuses)
  })
