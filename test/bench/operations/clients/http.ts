// SPDX-License-Identifier: Apache-2.0
// An HTTP client that keeps its connections, as a program that makes many requests does.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import type { TestScope } from '../../../cluster/server-process.ts'

export const basic = (name: string, secret: string): string => `Basic ${btoa(`${name}:${secret}`)}`

export class HttpClient {
  /** The timeout closes an idle connection before the server does. */
  readonly #agent = new Agent({ keepAlive: true, timeout: 2000, maxSockets: 32 })
  readonly #port: number

  constructor(scope: TestScope, port: number) {
    this.#port = port
    scope.after(() => this.#agent.destroy())
  }

  /** Resolves with the body of the response, and rejects unless it is a success. */
  async send(method: string, path: string, body?: string, authorization = ''): Promise<string> {
    const headers = { authorization, 'content-type': 'application/json' }
    const sent = request({ agent: this.#agent, host: '127.0.0.1', port: this.#port, method, path, headers }).end(body)
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    const answer = await text(response)
    if ((response.statusCode ?? 0) >= 300) assert.fail(`${method} ${path}: ${response.statusCode} ${answer}`)
    return answer
  }
}
