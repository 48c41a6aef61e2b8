// SPDX-License-Identifier: Apache-2.0
// Answers malformed and late HTTP requests. Node.js checks its timeouts before it reads its sockets, so after an event-loop stall it
// would reject requests that arrived in time, such as health checks.
import type { Clock } from '#base/port/clock'

interface Peer {
  readonly writable: boolean
  write(text: string): unknown
  destroy(): unknown
}

interface ServerResponse {
  readonly headersSent: boolean
  readonly writableFinished: boolean
  readonly req: { readonly complete: boolean }
}

interface Server {
  on(event: 'request', listener: (request: { readonly socket: Peer }, response: ServerResponse) => void): unknown
  on(event: 'clientError', listener: (error: Error & { readonly code?: string }, peer: Peer) => void): unknown
}

const STATUS_BY_CODE: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
  HPE_CHUNK_EXTENSIONS_OVERFLOW: '413 Payload Too Large',
}

export function answerClientErrors(server: Server, clock: Pick<Clock, 'endOfTurn'>): void {
  const lastResponses = new WeakMap<Peer, ServerResponse>()
  const completeRequestOf = (peer: Peer): object | undefined => {
    const request = lastResponses.get(peer)?.req
    return request?.complete ? request : undefined
  }
  const refuse = (peer: Peer, status: string): void => {
    const response = lastResponses.get(peer)
    const isResponding = response?.headersSent === true && !response.writableFinished
    if (peer.writable && !isResponding) peer.write(`HTTP/1.1 ${status}\r\nConnection: close\r\n\r\n`)
    peer.destroy()
  }
  server.on('request', ({ socket }, response) => lastResponses.set(socket, response))
  server.on('clientError', ({ code = '' }, peer) => {
    if (code !== 'ERR_HTTP_REQUEST_TIMEOUT') return refuse(peer, STATUS_BY_CODE[code] ?? '400 Bad Request')
    const before = completeRequestOf(peer)
    clock.endOfTurn(() => {
      const request = completeRequestOf(peer)
      if (request === undefined || request === before) refuse(peer, '408 Request Timeout')
    })
  })
}
