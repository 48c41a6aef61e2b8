// SPDX-License-Identifier: Apache-2.0
// An HTTP client for large binary bodies.

import { type IncomingMessage, Agent as PlainAgent, request as requestPlain } from 'node:http'
import { request as requestTls, Agent as TlsAgent } from 'node:https'
import { urlEndpoint } from '#base/allowed-hosts'
import type { WebClient, WebRequest, WebResponse } from '#base/port/backends'
import type { Dialer } from '#base/port/dialer'

/** Close idle connections before S3 does, at about 20 s. */
const POOL = Object.freeze({ keepAlive: true, timeout: 15_000 })

export class NodeWebClient implements WebClient {
  readonly #plain = new PlainAgent(POOL)
  readonly #tls: TlsAgent
  readonly #dialer: Dialer | undefined

  constructor(authority: string | undefined, dialer?: Dialer) {
    this.#dialer = dialer
    this.#tls = new TlsAgent({ ...POOL, ...(authority !== undefined && { ca: authority }) })
  }

  send({ method, url, headers, body, answerBytesMax }: WebRequest, signal: AbortSignal): Promise<WebResponse> {
    const length = method === 'PUT' ? { 'content-length': body.reduce((sum, part) => sum + part.length, 0) } : {}
    return new Promise((resolve, reject) => {
      const options = { method, headers: { ...headers, ...length }, signal, ...this.#dialer?.options(urlEndpoint(url)) }
      const request =
        url.protocol === 'https:'
          ? requestTls(url, { ...options, agent: this.#tls })
          : requestPlain(url, { ...options, agent: this.#plain })
      request.on('error', reject)
      request.on('response', (response) => {
        void readResponse(response, answerBytesMax)
          .then(resolve, reject)
          // A server that has refused the request may never take the rest of its body.
          .finally(() => request.writableFinished || request.destroy())
      })
      for (const part of body) request.write(part)
      request.end()
    })
  }

  close(): void {
    this.#plain.destroy()
    this.#tls.destroy()
  }
}

async function readResponse(response: IncomingMessage, bytesMax: number): Promise<WebResponse> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    chunks.push(chunk)
    bytes += chunk.length
    if (bytes > bytesMax) break
  }
  return { status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks, Math.min(bytes, bytesMax)) }
}
