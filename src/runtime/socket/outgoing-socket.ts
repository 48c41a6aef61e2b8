// SPDX-License-Identifier: Apache-2.0
// Outbound TCP and TLS connections for the CLI and connectors.
import { connect as connectPlain, isIP, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { OutgoingSocket, SocketAddress, SocketHandler } from '#base/port/source-client'

/** The handler is never called before this returns. */
export function openSocket({ host, port, tls }: SocketAddress, handler: SocketHandler): OutgoingSocket {
  let reason: string | undefined
  const socket = tls === undefined ? connectPlain({ host, port, noDelay: true }) : openTls(host, port, tls)
  socket.once(tls === undefined ? 'connect' : 'secureConnect', () => handler.opened())
  socket.on('data', (chunk: Buffer) => handler.received(chunk))
  socket.on('drain', () => handler.drained())
  socket.on('error', (error: NodeJS.ErrnoException) => {
    reason = error.code ?? error.message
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

function openTls(host: string, port: number, { ca, cert, key, isVerified }: NonNullable<SocketAddress['tls']>): Socket {
  return connectTls({
    host,
    port,
    rejectUnauthorized: isVerified,
    ...(isIP(host) === 0 && { servername: host }),
    ...(ca !== undefined && { ca }),
    ...(cert !== undefined && { cert }),
    ...(key !== undefined && { key }),
  }).setNoDelay(true)
}
