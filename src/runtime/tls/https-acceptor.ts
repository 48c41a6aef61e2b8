// SPDX-License-Identifier: Apache-2.0
// Puts TLS in front of an HTTP server, with the same handshake and certificate selection as the client listeners.
import type { Server, Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { Logger } from '#base/port/logger'
import type { TlsMaterial, VerifyClient } from '#base/port/network'
import { plainSocketOf } from '../socket/socket.ts'
import { TlsAcceptor } from './tls-acceptor.ts'

/** At the limit, the oldest handshake is closed, so that silent peers cannot lock others out. */
const HANDSHAKES_MAX = 64

const PROBLEM = JSON.stringify({ status: 400, code: 'invalid', detail: 'this port serves HTTPS (admin.tls): use an https:// address' })
const PLAINTEXT_RESPONSE = `HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: application/problem+json\r\nContent-Length: ${PROBLEM.length}\r\n\r\n${PROBLEM}`

export class HttpsAcceptor {
  readonly #tls: TlsAcceptor
  /** Oldest first. */
  readonly #handshakes = new Set<Socket>()

  /** The present 'connection' listeners of `server` get TLS sockets from now on. Throws configInvalid. */
  constructor(server: Server, tls: TlsMaterial, logger: Logger, verifyClient: VerifyClient = 'none') {
    this.#tls = new TlsAcceptor({ tls, verifyClient, alpn: ['http/1.1'], plaintextResponse: PLAINTEXT_RESPONSE }, logger)
    const listeners = server.listeners('connection')
    server.removeAllListeners('connection').on('connection', (socket: Socket) => this.#take(socket))
    this.#tls.server.on('secureConnection', (socket: TLSSocket) => {
      this.#handshakes.delete(plainSocketOf(socket))
      if (verifyClient !== 'none' && this.#tls.admit(socket).kind === 'refused') return
      for (const listener of listeners) listener.call(server, socket)
    })
  }

  /** Throws configInvalid, and keeps the old certificates. */
  setTls(tls: TlsMaterial): void {
    this.#tls.setTls(tls)
  }

  /** Closes the connections that the HTTP server has not been given yet. */
  abortHandshakes(): void {
    for (const socket of this.#handshakes) socket.destroy()
  }

  #take(socket: Socket): void {
    const [oldest] = this.#handshakes
    if (oldest !== undefined && this.#handshakes.size >= HANDSHAKES_MAX) {
      this.#handshakes.delete(oldest)
      oldest.destroy()
    }
    this.#handshakes.add(socket)
    socket.once('close', () => this.#handshakes.delete(socket))
    this.#tls.take(socket)
  }
}
