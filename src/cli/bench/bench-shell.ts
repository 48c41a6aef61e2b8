// SPDX-License-Identifier: Apache-2.0
// The I/O that `robustmq bench` needs beyond `MessageShell`: raw sockets, and randomness for unique client ids.
import type { Random } from '#base/port/random'
import type { MessageShell, Tls } from '../message/mqtt-client.ts'

export interface SocketAddress {
  readonly host: string
  readonly port: number
  /** Undefined for plain TCP. */
  readonly tls: Tls | undefined
}

export interface SocketHandler {
  /** The socket is connected and any TLS handshake is complete. */
  opened(): void
  received(chunk: Buffer): void
  /** The write buffer has emptied. */
  drained(): void
  /** Called once, with the system error code, or undefined if the peer closed the connection. */
  closed(reason: string | undefined): void
}

export interface BenchSocket {
  /** Returns false under backpressure; wait for `drained` before writing more. */
  write(bytes: Buffer): boolean
  destroy(): void
}

export interface BenchShell extends MessageShell {
  readonly random: Pick<Random, 'uint32'>
  openSocket(address: SocketAddress, handler: SocketHandler): BenchSocket
}
