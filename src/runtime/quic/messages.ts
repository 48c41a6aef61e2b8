// SPDX-License-Identifier: Apache-2.0
// What a node and its QUIC process exchange: control messages over IPC, and a preamble on each client's Unix socket.
import type { ClientCertificate, QuicOptions, TlsMaterial } from '#base/port/network'
import type { Endpoint } from '#base/proxy/proxy-header'

/** Starts the program as a QUIC process. */
export const QUIC_OPTION = '--quic-process'
export const HEARTBEAT_MS = 500

export interface QuicSetup extends QuicOptions {
  /** The node's Unix socket, alone in a private directory. */
  readonly socketPath: string
  /** Outlives the process, so that its successor can reset the connections that were lost. */
  readonly secret: Buffer
}

export type ToQuic =
  | { readonly kind: 'start'; readonly setup: QuicSetup }
  | { readonly kind: 'tls'; readonly tls: TlsMaterial }
  /** The node has closed a client's socket, which the process cannot see while backpressure keeps it from reading. */
  | { readonly kind: 'closed'; readonly id: number }

export type FromQuic =
  /** The first one means that the port is bound. */
  | { readonly kind: 'heartbeat' }
  | { readonly kind: 'startFailed'; readonly message: string; readonly code: string | undefined }
  | { readonly kind: 'reloadFailed'; readonly error: string }
  | { readonly kind: 'revoked'; readonly remote: string }
  | { readonly kind: 'connectionFailed'; readonly remote: string; readonly error: string }

/** One line of JSON, followed by the client's MQTT packets. */
export interface Preamble {
  readonly id: number
  readonly client: Endpoint
  readonly certificate: ClientCertificate | undefined
}
