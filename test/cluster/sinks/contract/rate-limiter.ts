// SPDX-License-Identifier: Apache-2.0
// A gateway that answers 429 until it is released, for servers over HTTP that cannot be made to throttle on demand.
import { once } from 'node:events'
import { createServer, request as forward } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { TestContext } from 'node:test'
import type { SinkAdapter } from './adapter.ts'

export const behindRateLimiter =
  (context: TestContext, create: SinkAdapter['destination']): SinkAdapter['throttled'] =>
  async ({ name, port }) => {
    let isLimiting = true
    const gateway = createServer((request, response) => {
      if (isLimiting) {
        response.writeHead(429, { 'retry-after': '1' }).end()
        return
      }
      const { method, url: path, headers } = request
      const upstream = forward({ host: '127.0.0.1', port, method, path, headers }, (answer) =>
        answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
      )
      request.pipe(upstream.on('error', () => response.destroy()))
    })
    await once(gateway.listen(0, '127.0.0.1'), 'listening')
    context.after(() => gateway.close().closeAllConnections())
    const release = (): undefined => {
      isLimiting = false
    }
    return { ...(await create({ name, port: (gateway.address() as AddressInfo).port })), release }
  }
