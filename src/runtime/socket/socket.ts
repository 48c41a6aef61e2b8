// SPDX-License-Identifier: Apache-2.0
// Socket constants and helpers shared by all transports.

import type { Socket } from 'node:net'
import { joinAddress } from '#base/address'
import { must } from '#base/assert'
import type { Endpoint } from '#base/proxy/proxy-header'
import { UNKNOWN_HOST } from '#base/proxy/trusted-proxies'

/**
 * Node emits 'drain' only after the queue reached this mark, and the port promises `onDrain` whenever anything was queued. Flowing
 * reads are unaffected.
 */
export const HIGH_WATER_BYTES = 1

/** Applies separately to the TLS handshake and the WebSocket upgrade. */
export const HANDSHAKE_MS_MAX = 15_000

/** Concurrent handshakes per listener, on top of its connection limit. */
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

/** For sockets from a TLS server or IPC, which have no option for the mark. With the default, an owner could wait forever for 'drain'. */
export function lowerHighWater(socket: Socket): void {
  const { _writableState: state } = socket as unknown as { readonly _writableState?: { highWaterMark: number } }
  must(state, 'a socket is a writable stream').highWaterMark = HIGH_WATER_BYTES
}
