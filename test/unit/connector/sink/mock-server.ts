// SPDX-License-Identifier: Apache-2.0
// A per-test mock HTTP server, for services that cannot be run locally.
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import type { SourceLimits } from '#base/port/source-client'
import { NodeBackends, NodeClock, NodeHashing, NodeHttp } from '#runtime'
import type { Sink, SinkServices, SinkType } from '../../../../src/connector/sink/sink.ts'

export interface Answer {
  readonly status: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

/** Starts a server that responds with `answer`, and returns its address. */
export async function startMockServer(context: TestContext, answer: (request: IncomingMessage, body: string) => Answer): Promise<string> {
  const server = createServer((request, response) => {
    void text(request).then((asked) => {
      const { status, headers, body } = answer(request, asked)
      response.writeHead(status, { 'content-type': 'application/json', ...headers }).end(body)
    })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  context.after(() => {
    server.close()
    server.closeAllConnections()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A sink with the real client. */
export function openOverHttp(context: TestContext, type: SinkType, settings: Readonly<Record<string, unknown>>): Sink {
  const services = {
    clock: new NodeClock(),
    hashing: new NodeHashing(1),
    backends: new NodeBackends(),
    http: (limits: SourceLimits & { readonly answerBytesMax: number }) => new NodeHttp(limits),
  } as unknown as SinkServices
  const sink = type.open(type.schema.parse(settings), services)
  context.after(() => sink.close())
  return sink
}
