// SPDX-License-Identifier: Apache-2.0
// Answers begin one in each turn of the loop, whatever they are, so that a flood of requests delays nobody else on the node for longer than one answer
// takes. A request that was sent ahead waits for the answer to the one before, so that no peer gets more turns than others.
import type { LoopShare } from '#base/pace/loop-share'

/** Hardly any client sends several requests ahead; the connection of one that sends more ends. */
const WAITING_MAX = 8

interface Peer {
  readonly destroyed: boolean
  destroy(): unknown
}

interface Answer {
  once(event: 'close', closed: () => void): unknown
}

interface Request {
  readonly socket: Peer
  destroy(): unknown
}

type Listener = (request: Request, response: Answer) => void

interface Server {
  on(event: 'request', listener: Listener): unknown
  listeners(event: 'request'): readonly unknown[]
  removeAllListeners(event: 'request'): unknown
}

/** Stands in front of the listeners that the server has. An answer begins when `share` lets it. */
export function answerInTurn(server: Server, share: LoopShare): void {
  const listeners = server.listeners('request') as readonly Listener[]
  server.removeAllListeners('request')
  /** Of peers to which an answer is under way: what waits for it. */
  const lines = new WeakMap<Peer, Parameters<Listener>[]>()

  const answer = (peer: Peer, ...[request, response]: Parameters<Listener>): void => {
    response.once('close', () => {
      const next = peer.destroyed ? undefined : lines.get(peer)?.shift()
      if (next === undefined) lines.delete(peer)
      else answer(peer, ...next)
    })
    share.run(() => {
      if (!peer.destroyed) for (const listener of listeners) listener(request, response)
    })
  }

  server.on('request', (request, response) => {
    const { socket: peer } = request
    const waiting = lines.get(peer)
    if (waiting === undefined && !peer.destroyed) {
      lines.set(peer, [])
      answer(peer, request, response)
    } else if (waiting !== undefined && waiting.length < WAITING_MAX) waiting.push([request, response])
    else {
      peer.destroy()
      // Also for the rest of the chunk, which still comes: Node.js makes an error with a stack for each request that is open when its connection closes.
      request.destroy()
    }
  })
}
