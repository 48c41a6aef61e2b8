// SPDX-License-Identifier: Apache-2.0
// Notices that the peer of a paused socket is gone. Node stops polling a socket that it does not read, so it would miss even a reset.
//
// An empty write sends nothing, but fails on a broken connection. TCP keepalive breaks the connection if the peer has vanished, or if
// its close is stuck behind unread input.
import type { Socket } from 'node:net'

/** A failed probe discards the unread input, which a shorter pause still delivers. */
const PROBE_MS = 5_000
const KEEP_ALIVE_MS = 30_000
const NOTHING = Buffer.alloc(0)

/** Lasts for one pause. */
export class PauseProbe {
  readonly #socket: Socket
  readonly #timer = setInterval(() => this.#probe(), PROBE_MS).unref()
  #hasProbed = false

  constructor(socket: Socket) {
    this.#socket = socket
  }

  stop(): void {
    clearInterval(this.#timer)
    if (this.#hasProbed && !this.#socket.destroyed) this.#socket.setKeepAlive(false)
  }

  #probe(): void {
    if (!this.#socket.writable) return
    if (!this.#hasProbed) this.#socket.setKeepAlive(true, KEEP_ALIVE_MS)
    this.#hasProbed = true
    if (this.#socket.writableLength === 0) this.#socket.write(NOTHING)
  }
}
