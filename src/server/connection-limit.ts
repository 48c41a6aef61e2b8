// SPDX-License-Identifier: Apache-2.0
// Limits the connections of an HTTP server. Peers that stay silent or send slowly must not lock others out, so a new connection evicts an old one.
import { ERROR_CODES } from '#base/error-code'
import { PROBLEM_TYPE, problemOf } from './admin/problem.ts'

interface Peer {
  write(text: string): unknown
  destroy(): unknown
  once(event: 'close', closed: () => void): unknown
}

interface ServerResponse {
  readonly headersSent: boolean
  readonly req: { readonly complete: boolean }
  once(event: 'close', closed: () => void): unknown
}

interface Server {
  on(event: 'connection', listener: (peer: Peer) => void): unknown
  on(event: 'request', listener: (request: { readonly socket: Peer }, response: ServerResponse) => void): unknown
}

/** An evicted peer gets a 503 that names the limit, unless its response has begun. */
export function limitConnections(server: Server, countMax: number): void {
  const refusal = refusalText(countMax)
  /** The unfinished responses of each connection, least recently served connection first. */
  const open = new Map<Peer, ServerResponse[]>()
  server.on('connection', (peer) => {
    const evicted = open.size < countMax ? undefined : leastBusy(open)
    if (evicted !== undefined) {
      if (open.get(evicted)?.[0]?.headersSent !== true) evicted.write(refusal)
      evicted.destroy()
      open.delete(evicted)
    }
    open.set(peer, [])
    peer.once('close', () => open.delete(peer))
  })
  server.on('request', ({ socket: peer }, response) => {
    const responses = open.get(peer) ?? []
    responses.push(response)
    response.once('close', () => {
      responses.shift()
      if (open.delete(peer)) open.set(peer, responses)
    })
  })
}

/** Picks the oldest connection that is idle or still sending its request, or else the oldest of all. */
function leastBusy(open: ReadonlyMap<Peer, readonly ServerResponse[]>): Peer | undefined {
  for (const [peer, [response]] of open) if (response?.req.complete !== true) return peer
  return open.keys().next().value
}

function refusalText(countMax: number): string {
  const body = JSON.stringify(problemOf(ERROR_CODES.notReady, `this port allows at most ${countMax} connections: send the request again`))
  const headers = [`content-type: ${PROBLEM_TYPE}`, `content-length: ${Buffer.byteLength(body)}`, 'retry-after: 1', 'connection: close']
  return ['HTTP/1.1 503 Service Unavailable', ...headers, '', body].join('\r\n')
}
