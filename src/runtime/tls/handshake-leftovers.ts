// SPDX-License-Identifier: Apache-2.0
// Lets go of what Node keeps of a TLS handshake for as long as the connection lasts. These are private fields of its sockets: a version that has others keeps its memory.
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'

interface Insides extends Record<symbol, unknown> {
  /** The plain socket below. */
  readonly _parent?: Socket | null
  /** Listeners, by event. */
  _events?: Record<string, unknown>
}

/** Call it when the owner of the socket has added its listeners. */
export function dropLeftovers(socket: TLSSocket): void {
  const insides = socket as unknown as Insides
  // An accepted socket is connected from the beginning, and never tells so.
  insides._parent?.removeAllListeners('connect')
  // The timer of the handshake is stopped, and still there.
  const timerField = Object.getOwnPropertySymbols(socket).find((field) => field.description === 'timeout')
  if (timerField !== undefined && socket.timeout === 0) insides[timerField] = null
  if (insides._events !== undefined) insides._events = compact(insides._events)
}

/** V8 has made a hash table of the object, and left room for sixteen more listeners in its arrays. */
function compact(events: Record<string, unknown>): Record<string, unknown> {
  const copy: Record<string, unknown> = {}
  for (const name in events) {
    const listeners = events[name]
    copy[name] = Array.isArray(listeners) ? listeners.slice() : listeners
  }
  return copy
}
