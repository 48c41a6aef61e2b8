// SPDX-License-Identifier: Apache-2.0
// What all sockets have in common, whatever is spoken on them.

import type { Socket } from 'node:net'
import { joinAddress } from '#base/address'
import { must } from '#base/assert'
import type { Endpoint } from '#base/proxy/proxy-header'
import { UNKNOWN_HOST } from '#base/proxy/trusted-proxies'

/**
 * Node tells 'drain' only when the queue had reached this many bytes, the port whenever anything had to wait. It is also the mark for reading,
 * where it changes nothing: chunks are handed on as they come.
 */
export const HIGH_WATER_BYTES = 1

/** Time for what comes before a connection is one of the application's: a TLS handshake, a WebSocket upgrade; for each of them. */
export const HANDSHAKE_MS_MAX = 15_000

/** Connections of a listener that are in a handshake, beside those that the owner keeps open. */
export const HANDSHAKES_MAX = 4096

/** Decides about a connection whose handshakes are done and whose client is known: calls `proceed`, now or later, or closes the socket. */
export type AdmissionGate = (socket: Socket, proceed: () => void) => void

const CLIENT = Symbol('client')

interface ProxiedSocket extends Socket {
  [CLIENT]?: Endpoint
}

/** The TCP socket below a TLS socket, which Node has no public accessor for; any other socket itself. */
export const plainSocketOf = (socket: Socket): Socket => (socket as { readonly _parent?: Socket | null })._parent ?? socket

/** Records the client that a trusted proxy has named. */
export function setClient(socket: Socket, client: Endpoint): void {
  ;(plainSocketOf(socket) as ProxiedSocket)[CLIENT] = client
}

/** The client that a trusted proxy has named, else the peer. A peer that has already gone away has no address. */
export const clientOf = (socket: Socket): Endpoint =>
  (plainSocketOf(socket) as ProxiedSocket)[CLIENT] ?? { host: socket.remoteAddress ?? UNKNOWN_HOST, port: socket.remotePort ?? 0 }

export function remoteOf(socket: Socket): string {
  const { host, port } = clientOf(socket)
  return joinAddress(host, port)
}

/** Event listener for a socket that has no owner yet to report to. 'close' follows. */
export function destroyQuietly(this: Socket): void {
  this.destroy()
}

export const destroySocket = (socket: Socket): void => {
  socket.destroy()
}

/** Of a socket that was not made with the mark: a TLS server has no option for it, nor has the channel between processes, and Node's own leaves an owner waiting for a drain that never comes. */
export function lowerHighWater(socket: Socket): void {
  const { _writableState: state } = socket as unknown as { readonly _writableState?: { highWaterMark: number } }
  must(state, 'a socket is a writable stream').highWaterMark = HIGH_WATER_BYTES
}
