// SPDX-License-Identifier: Apache-2.0
// Serves the host's callbacks to the processes of its node, on loopback and behind a random token. Responses have the format of
// [[authentication.http]], so `authenticate` is an ordinary authentication source.
import { randomUUID, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { inspect } from 'node:util'
import type { AuthorizeRequest, NodeOptions } from './api.d.cts'
import type { CallbackEndpoint } from './messages.ts'

type Callbacks = Pick<NodeOptions, 'authenticate' | 'authorize'>

export class CallbackServer {
  readonly #callbacks: Callbacks
  readonly #authorization = `Bearer ${randomUUID()}`
  // Closing an idle connection would race with the next request, which would then be denied.
  readonly #server = createServer({ keepAliveTimeout: 0 }, (request, response) => void this.#respond(request, response))
  #lastWarning = ''

  constructor(callbacks: Callbacks) {
    this.#callbacks = callbacks
    this.#server.on('error', (error) => this.#warn(error))
  }

  /** Listens on first use. Undefined if the host has no such callback. */
  async endpoint(name: keyof Callbacks): Promise<CallbackEndpoint | undefined> {
    if (this.#callbacks[name] === undefined) return undefined
    // Without `exclusive`, the workers of a host that uses node:cluster would share one port.
    if (!this.#server.listening) await once(this.#server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening')
    return { url: `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/${name}`, authorization: this.#authorization }
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.#server.close(() => resolve()).closeAllConnections())
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [given, expected] = [Buffer.from(request.headers.authorization ?? ''), Buffer.from(this.#authorization)]
    if (given.length !== expected.length || !timingSafeEqual(given, expected)) return void response.writeHead(401).end()
    try {
      const result = await this.#call(request.url, await json(request))
      response.end(JSON.stringify({ result: result === true ? 'allow' : 'deny' }))
    } catch (error) {
      this.#warn(error)
      response.writeHead(500).end()
    }
  }

  #call(path: string | undefined, body: unknown): unknown {
    if (path === '/authorize') return this.#callbacks.authorize?.(body as AuthorizeRequest)
    const login = body as Record<'user_name' | 'password' | 'client_id' | 'address', string>
    return this.#callbacks.authenticate?.({
      username: login.user_name,
      password: login.password,
      clientId: login.client_id,
      address: login.address,
    })
  }

  /** A broken callback may throw for every message, so repetitions are dropped. */
  #warn(error: unknown): void {
    const detail = inspect(error)
    if (detail !== this.#lastWarning) process.emitWarning('a RobustMQ callback failed, so its request was denied', { detail })
    this.#lastWarning = detail
  }
}
