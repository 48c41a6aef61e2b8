// SPDX-License-Identifier: Apache-2.0
// Notices that the peer of a paused socket is gone. Node stops polling a socket that it does not read, so it would miss even a reset.
//
// An empty write sends nothing, but fails on a broken connection. TCP keepalive breaks the connection if the peer has vanished, or if
// its close is stuck behind unread input. The write bypasses the stream, which would discard that input on a failure.
import type { Socket } from 'node:net'
import { plainSocketOf } from './socket.ts'
import { descriptorOf, writeErrorOf } from './socket-descriptor.ts'

const PROBE_MS = 5_000
const KEEP_ALIVE_MS = 30_000

/** Lasts for one pause. */
export class PauseProbe {
  readonly #socket: Socket
  readonly #onBroken: (error: Error) => void
  readonly #timer = setInterval(() => this.probe(), PROBE_MS).unref()
  #hasProbed = false

  constructor(socket: Socket, onBroken: (error: Error) => void) {
    this.#onBroken = onBroken
    this.#socket = socket
  }

  stop(): void {
    clearInterval(this.#timer)
    if (this.#hasProbed && !this.#socket.destroyed) this.#socket.setKeepAlive(false)
  }

  probe(): void {
    if (!this.#socket.writable) return
    if (!this.#hasProbed) this.#socket.setKeepAlive(true, KEEP_ALIVE_MS)
    this.#hasProbed = true
    const error = writeErrorOf(descriptorOf(plainSocketOf(this.#socket)))
    if (error !== undefined) this.#onBroken(error)
  }
}
