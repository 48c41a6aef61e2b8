// SPDX-License-Identifier: Apache-2.0
// Outbound TCP and TLS connections for the CLI and connectors.

import { connect as connectPlain, isIP, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { isPlatformError } from '#base/error'
import type { OutgoingSocket, SocketAddress, SocketHandler } from '#base/port/source-client'
import { serverNameOptions } from '#base/server-name'
import type { NodeDialer } from './node-dialer.ts'

/** Keeps an idle connection in the tables of NAT gateways, for protocols without heartbeats, such as Kafka's. */
const KEEP_ALIVE_MS = 60_000

/** The handler is never called before this returns. */
export function openSocket({ host, port, tls }: SocketAddress, handler: SocketHandler, dialer?: NodeDialer): OutgoingSocket {
  let reason: string | undefined
  const options = tls && tlsOptionsOf(tls)
  const socket = (dialer?.connect(host, port, options) ?? connectFreely(host, port, options))
    .setNoDelay(true)
    .setKeepAlive(true, KEEP_ALIVE_MS)
  socket.once(tls === undefined ? 'connect' : 'secureConnect', () => handler.opened())
  socket.on('data', (chunk: Buffer) => handler.received(chunk))
  socket.on('drain', () => handler.drained())
  socket.on('error', (error: NodeJS.ErrnoException) => {
    reason = isPlatformError(error) ? error.message : (error.code ?? error.message)
  })
  socket.once('close', () => handler.closed(reason))
  return {
    write: (bytes) => socket.write(bytes),
    pause: () => void socket.pause(),
    resume: () => void socket.resume(),
    // Flushes pending writes first.
    destroy: () => socket.destroySoon(),
  }
}

const tlsOptionsOf = ({ ca, cert, key, isVerified, serverName }: NonNullable<SocketAddress['tls']>): ConnectionOptions => ({
  rejectUnauthorized: isVerified,
  ...serverNameOptions(serverName, ca),
  ...(ca !== undefined && { ca }),
  ...(cert !== undefined && { cert }),
  ...(key !== undefined && { key }),
})

const connectFreely = (host: string, port: number, tls: ConnectionOptions | undefined): Socket =>
  tls === undefined ? connectPlain({ host, port }) : connectTls({ host, port, ...(isIP(host) === 0 && { servername: host }), ...tls })
