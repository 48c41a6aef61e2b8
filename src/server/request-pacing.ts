// SPDX-License-Identifier: Apache-2.0
// Starts at most one HTTP request per event-loop turn, so a flood delays other work on the node by no more than one handler. Pipelined
// requests wait for the previous response, so no connection gets more turns than the others.
import type { LoopShare } from '#base/async/loop-share'

/** Pipelining is rare; a connection that queues more requests than this is closed. */
const PIPELINED_MAX = 8

interface Peer {
  readonly destroyed: boolean
  destroy(): unknown
}

interface ServerResponse {
  once(event: 'close', closed: () => void): unknown
}

interface Request {
  readonly socket: Peer
  destroy(): unknown
}

type Listener = (request: Request, response: ServerResponse) => void

interface Server {
  on(event: 'request', listener: Listener): unknown
  listeners(event: 'request'): readonly unknown[]
  removeAllListeners(event: 'request'): unknown
}

/** Wraps the server's existing request listeners, which then run when `share` allows. */
export function paceRequests(server: Server, share: LoopShare): void {
  const listeners = server.listeners('request') as readonly Listener[]
  server.removeAllListeners('request')
  /** The queued requests of each connection that has a response in progress. */
  const queues = new WeakMap<Peer, Parameters<Listener>[]>()

  const dispatch = (peer: Peer, ...[request, response]: Parameters<Listener>): void => {
    response.once('close', () => {
      const next = peer.destroyed ? undefined : queues.get(peer)?.shift()
      if (next === undefined) queues.delete(peer)
      else dispatch(peer, ...next)
    })
    share.run(() => {
      if (!peer.destroyed) for (const listener of listeners) listener(request, response)
    })
  }

  server.on('request', (request, response) => {
    const { socket: peer } = request
    const queue = queues.get(peer)
    if (queue === undefined && !peer.destroyed) {
      queues.set(peer, [])
      dispatch(peer, request, response)
    } else if (queue !== undefined && queue.length < PIPELINED_MAX) queue.push([request, response])
    else {
      peer.destroy()
      // Also reached for the rest of the parsed chunk. Without this, Node.js builds an Error with a stack trace for every request that
      // is open when its connection closes.
      request.destroy()
    }
  })
}
