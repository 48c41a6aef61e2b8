// SPDX-License-Identifier: Apache-2.0
// Requests of a node to servers of others. Connections are kept for the next request.
import { Agent as PlainAgent, request as requestPlain } from 'node:http'
import { request as requestTls, Agent as TlsAgent } from 'node:https'
import type { HttpClient, HttpOutcome, HttpRequest } from '#base/port/http'

/** Bounds for each server that is asked. */
interface HttpLimits {
  /** At a time. */
  readonly connectionsMax: number
  /** The rest of a longer answer is not read. */
  readonly answerBytesMax: number
  /** The trusted certificate authority in PEM; by default those that Node.js trusts. */
  readonly ca?: string | undefined
}

const LIMITS: HttpLimits = Object.freeze({ connectionsMax: 4, answerBytesMax: 64 * 1024 })
/** Idle connections are closed before a NAT or load balancer drops them silently, or earlier if the server's Keep-Alive header says so. */
const IDLE_MS = 30_000

export class NodeHttp implements HttpClient {
  readonly #answerBytesMax: number
  readonly #plain: PlainAgent
  readonly #tls: TlsAgent

  constructor({ connectionsMax, answerBytesMax, ca }: HttpLimits = LIMITS) {
    const pool = { keepAlive: true, maxSockets: connectionsMax, timeout: IDLE_MS }
    this.#answerBytesMax = answerBytesMax
    this.#plain = new PlainAgent(pool)
    this.#tls = new TlsAgent({ ...pool, ca })
  }

  send({ method, url, headers, body, timeoutMs }: HttpRequest): Promise<HttpOutcome> {
    const isTls = url.startsWith('https:')
    const length = body === undefined ? {} : { 'content-length': Buffer.byteLength(body) }
    const options = { method, headers: { ...headers, ...length }, signal: AbortSignal.timeout(timeoutMs) }
    return new Promise((resolve) => {
      const fail = (error: NodeJS.ErrnoException): void =>
        resolve({
          kind: 'failed',
          reason: error.name === 'AbortError' ? `no answer within ${timeoutMs} ms` : (error.code ?? error.message),
        })
      const request = isTls ? requestTls(url, { ...options, agent: this.#tls }) : requestPlain(url, { ...options, agent: this.#plain })
      request.on('response', (response) => {
        const { statusCode: status = 0, headers: answered } = response
        const chunks: Buffer[] = []
        let size = 0
        const finish = (): void => {
          const text = Buffer.concat(chunks).toString('utf8', 0, this.#answerBytesMax)
          resolve({ kind: 'answered', status, contentType: answered['content-type'] ?? '', headers: answered, body: text })
        }
        response.on('data', (chunk: Buffer) => {
          chunks.push(chunk)
          size += chunk.length
          if (size < this.#answerBytesMax) return
          finish()
          response.destroy()
        })
        response.on('error', fail)
        response.on('end', finish)
      })
      request.on('error', fail)
      request.end(body)
    })
  }

  close(): void {
    this.#plain.destroy()
    this.#tls.destroy()
  }
}
