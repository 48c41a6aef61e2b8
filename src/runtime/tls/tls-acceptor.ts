// SPDX-License-Identifier: Apache-2.0
// TLS termination for a listener: handshakes, SNI certificate selection and client verification.

import type { Socket } from 'node:net'
import { createServer, type Server, type TLSSocket } from 'node:tls'
import type { Logger } from '#base/port/logger'
import type { ClientCertificate, TlsMaterial, VerifyClient } from '#base/port/network'
import { resemblesProxyHeader, UNEXPECTED_PROXY_HEADER } from '#base/proxy/proxy-header'
import { NodeClock } from '../node-clock.ts'
import { RateLimitedLog } from '../rate-limited-log.ts'
import { HANDSHAKE_MS_MAX, lowerHighWater, remoteOf } from '../socket/socket.ts'
import { clientCertificateOf } from './client-certificate.ts'
import { HandshakeQueue } from './handshake-queue.ts'
import { type CertificateId, certificateId, isRevoked } from './revocation-list.ts'
import { contextFor, type Identities, prepareIdentities } from './tls-material.ts'

const LOG_INTERVAL_MS = 60_000
/** Content type of the record with which every TLS connection begins. */
const HANDSHAKE_RECORD = 0x16
/** A waiting socket is not read beyond the size of one TLS record. */
const HELLO_BYTES_MAX = 16 * 1024

export interface TlsAcceptorOptions {
  readonly tls: TlsMaterial
  readonly verifyClient: VerifyClient
  /** Accepted ALPN identifiers. A client that offers only others is refused (RFC 7301). If empty, ALPN is not negotiated. */
  readonly alpn: readonly string[]
  /** Sent to a peer that does not speak TLS, before it is disconnected. */
  readonly plaintextResponse?: string
  readonly hasLoginBacklog?: () => boolean
}

export type Admission = { readonly kind: 'admitted'; readonly certificate: ClientCertificate | undefined } | { readonly kind: 'refused' }

const REFUSED: Admission = Object.freeze({ kind: 'refused' })
const UNKNOWN: Admission = Object.freeze({ kind: 'admitted', certificate: undefined })

export class TlsAcceptor {
  /** Never binds a port. Emits 'secureConnection' after each handshake. */
  readonly server: Server
  readonly #verifyClient: VerifyClient
  readonly #failureLog: RateLimitedLog
  readonly #overloadLog: RateLimitedLog
  readonly #handshakes: HandshakeQueue
  readonly #unexpectedHeader: RateLimitedLog
  readonly #plaintextResponse: string | undefined
  readonly #logger: Logger
  /** Open connections with a client certificate. Empty without a revocation list. */
  readonly #revocable = new Map<TLSSocket, CertificateId>()
  #identities: Identities

  /** Throws configInvalid. */
  constructor({ tls, verifyClient, alpn, plaintextResponse, hasLoginBacklog }: TlsAcceptorOptions, logger: Logger) {
    this.#verifyClient = verifyClient
    this.#logger = logger
    this.#failureLog = new RateLimitedLog(logger, 'info', 'a TLS handshake failed', LOG_INTERVAL_MS)
    this.#overloadLog = new RateLimitedLog(logger, 'warn', 'a connection was closed: too many TLS handshakes are waiting', LOG_INTERVAL_MS)
    this.#handshakes = new HandshakeQueue(new NodeClock(), hasLoginBacklog)
    this.#unexpectedHeader = new RateLimitedLog(logger, 'warn', UNEXPECTED_PROXY_HEADER, LOG_INTERVAL_MS)
    this.#plaintextResponse = plaintextResponse
    this.#identities = prepareIdentities(tls)
    this.server = createServer({
      ...this.#identities.options,
      handshakeTimeout: HANDSHAKE_MS_MAX,
      // A list of protocols would be copied for each connection, and kept with it.
      ALPNCallback: alpn.length === 0 ? undefined : ({ protocols }) => alpn.find((name) => protocols.includes(name)),
      requestCert: verifyClient !== 'none',
      rejectUnauthorized: verifyClient === 'required',
      SNICallback: (host, done) => done(null, contextFor(this.#identities, host)),
    })
    this.server.on('tlsClientError', (error, socket) => this.#fail(socket, String(socket.authorizationError ?? error.message)))
  }

  /**
   * Queues the handshake once the first bytes have arrived. Node keeps a TLS connection's first read buffer for its lifetime: 64 KiB
   * if it reads the socket itself, but 1 KiB if given bytes already read.
   */
  take(socket: Socket): void {
    const failed = (error: Error): void => this.#fail(socket, error.message)
    const timer = setTimeout(() => this.#fail(socket, 'TLS handshake timeout'), HANDSHAKE_MS_MAX)
    const stopTimer = (): void => clearTimeout(timer)
    socket.on('error', failed).on('close', stopTimer)
    socket.once('readable', () => {
      stopTimer()
      if (socket.destroyed) return
      if (socket.readableLength === 0) return this.#fail(socket, 'socket hang up')
      const first = socket.read() as Buffer
      const isAnswered = this.#plaintextResponse !== undefined && first[0] !== HANDSHAKE_RECORD
      if (isAnswered || resemblesProxyHeader(first)) return this.#refusePlaintext(socket, first)
      const start = (input: Buffer): void => {
        socket.unshift(input)
        socket.off('error', failed).off('close', stopTimer)
        this.server.emit('connection', socket)
      }
      // Anything else fails at once, with OpenSSL's reason.
      if (first[0] === HANDSHAKE_RECORD) this.#enqueue(socket, first, start)
      else start(first)
    })
  }

  /** Keeps reading meanwhile, in order to notice the client's close. */
  #enqueue(socket: Socket, first: Buffer, start: (input: Buffer) => void): void {
    let input = first
    const read = (): void => {
      const more = input.length < HELLO_BYTES_MAX ? (socket.read() as Buffer | null) : null
      if (more !== null) input = Buffer.concat([input, more])
    }
    const hungUp = (): void => this.#fail(socket, 'socket hang up')
    socket.on('readable', read).on('end', hungUp)
    this.#handshakes.add({
      get hasLeft() {
        return socket.destroyed
      },
      start: () => {
        socket.off('readable', read).off('end', hungUp)
        start(input)
      },
      refuse: () => {
        this.#overloadLog.log({ remote: remoteOf(socket), port: socket.localPort })
        socket.destroy()
      },
    })
  }

  /** Closes connections whose certificate is revoked, and invalidates session tickets. On configInvalid, nothing changes. */
  setTls(tls: TlsMaterial): void {
    this.#identities = prepareIdentities(tls)
    this.server.setSecureContext(this.#identities.options)
    for (const [socket, id] of this.#revocable) this.#closeIfRevoked(socket, id)
  }

  /** Checks the client certificate after the handshake, and closes the socket on refusal. */
  admit(socket: TLSSocket): Admission {
    lowerHighWater(socket)
    if (this.#verifyClient === 'none') return UNKNOWN
    const certificate = clientCertificateOf(socket)
    if (certificate === undefined) return UNKNOWN
    if (socket.authorized) {
      this.#watchRevocation(socket)
      return socket.destroyed ? REFUSED : { kind: 'admitted', certificate }
    }
    // 'optional' allows a missing certificate, not an invalid one.
    this.#fail(socket, String(socket.authorizationError))
    return REFUSED
  }

  #watchRevocation(socket: TLSSocket): void {
    const certificate = this.#identities.revocations && socket.getPeerX509Certificate()
    if (certificate === undefined) return
    const id = certificateId(certificate.raw)
    this.#revocable.set(socket, id)
    socket.once('close', () => this.#revocable.delete(socket))
    // The handshake may have begun with an older list.
    this.#closeIfRevoked(socket, id)
  }

  #closeIfRevoked(socket: TLSSocket, id: CertificateId): void {
    if (!isRevoked(this.#identities.revocations, id)) return
    const client = { remote: remoteOf(socket), subject: clientCertificateOf(socket)?.subject }
    this.#logger.log('info', 'a client is disconnected: its certificate was revoked', client)
    socket.destroy()
  }

  #refusePlaintext(socket: Socket, first: Buffer): void {
    if (this.#plaintextResponse !== undefined) socket.write(this.#plaintextResponse)
    if (resemblesProxyHeader(first)) this.#unexpectedHeader.log({ remote: remoteOf(socket), port: socket.localPort })
    else this.#failureLog.log({ remote: remoteOf(socket), error: 'the client does not speak TLS' })
    socket.destroySoon()
  }

  #fail(socket: Socket, error: string): void {
    this.#failureLog.log({ remote: remoteOf(socket), error })
    socket.destroy()
  }
}
