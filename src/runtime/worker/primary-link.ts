// SPDX-License-Identifier: Apache-2.0
// A worker's IPC channel to the primary process.
import type { Socket } from 'node:net'
import type { FromWorker, ToWorker } from './messages.ts'

/** A client socket that the primary accepted. */
export type ReceivedSocket = Socket

export interface PrimaryLinkHandler {
  onMessage(message: ToWorker, socket: ReceivedSocket | undefined): void
  /** The primary has exited. */
  onDisconnect(): void
}

export class PrimaryLink {
  /** Undefined unless this process is a worker. */
  static open(handler: PrimaryLinkHandler): PrimaryLink | undefined {
    if (process.send === undefined) return undefined
    process.on('message', (message, socket) => handler.onMessage(message as ToWorker, socket as ReceivedSocket | undefined))
    process.on('disconnect', () => handler.onDisconnect())
    return new PrimaryLink()
  }

  send(message: FromWorker): void {
    // If the channel is closed, `onDisconnect` follows.
    if (process.connected) process.send?.(message, undefined, {}, ignore)
  }
}

const ignore = (): void => undefined
