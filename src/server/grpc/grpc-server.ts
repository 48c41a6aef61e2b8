// SPDX-License-Identifier: Apache-2.0
// The server for all traffic from other nodes. Calls are authenticated before their messages are read, so an unauthenticated client
// cannot make this node buffer data.
import type { Http2SecureServer } from 'node:http2'
import type { Socket } from 'node:net'
import { Server } from '@grpc/grpc-js'
import { isLoopback, joinAddress, listenError } from '#base/address'
import { assert } from '#base/assert'
import type { Component } from '#base/component'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { DuplexHandler, RpcServer, RpcService, ServerStreamHandler, UnaryHandler } from '#contract/client/cluster/rpc'
import { DuplexStream } from './duplex/duplex-stream.ts'
import { asIs, NO_BYTES, pathOf, type ServerCall } from './grpc-call.ts'
import type { GrpcMetrics } from './grpc-metrics.ts'
import { type ClusterProtection, serverCredentials, serverOptions, WINDOW_BYTES } from './grpc-options.ts'
import { http2ServersOf, widenWindows } from './http2-servers.ts'
import type { Certificates, ClusterTls } from './trust/certificates.ts'
import { binaryHeader, type PeerAuthenticator, type Session } from './trust/peer-authenticator.ts'
import { isStaleAddress, type PeerRegistry, refusalReasonOf } from './trust/peer-registry.ts'
import { GrpcServerWire } from './wire/grpc-wire.ts'
import { type Preface, SocketAcceptor } from './wire/socket-handshake.ts'
import { SocketWire, type SocketWireOptions } from './wire/socket-wire.ts'
import { brokenStream, CallFailure, toPeerError, unauthenticated } from './wire/status.ts'
import type { ServerWire } from './wire/wire.ts'

export interface GrpcServerOptions {
  readonly host: string
  /** 0 lets the system choose. */
  readonly port: number
  readonly protection: ClusterProtection
  /** Applies in both directions. */
  readonly messageBytesMax: number
  readonly directSocket: SocketWireOptions['directSocket']
  /** Reloads the certificates, if any. Rejects with `configInvalid` if they are unusable. */
  readonly readTls?: () => Promise<ClusterTls | undefined>
}

/** May throw, which fails the wire. */
type WireHandler = (wire: ServerWire, session: Session) => void

export class GrpcServer implements Component, RpcServer {
  readonly name = 'grpc'
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #authenticator: PeerAuthenticator
  readonly #options: GrpcServerOptions
  readonly #metrics: GrpcMetrics
  readonly #certificates: Certificates | undefined
  readonly #server: Server
  readonly #acceptor: SocketAcceptor
  readonly #wireHandlers = new Map<string, WireHandler>()
  #address: string | undefined

  constructor(
    clock: Clock,
    logger: Logger,
    registry: PeerRegistry,
    authenticator: PeerAuthenticator,
    metrics: GrpcMetrics,
    certificates: Certificates | undefined,
    options: GrpcServerOptions,
  ) {
    const { secret, tls } = options.protection
    assert(
      isLoopback(options.host) || secret !== '' || tls !== undefined,
      'a non-loopback listener is protected by a secret or by certificates',
    )
    this.#clock = clock
    this.#logger = logger
    this.#authenticator = authenticator
    this.#options = options
    this.#metrics = metrics
    this.#certificates = certificates
    this.#server = new Server(serverOptions(options.messageBytesMax))
    this.#acceptor = new SocketAcceptor(clock, logger, (preface) => this.#admit(preface))
    this.#serveHandshake(registry)
  }

  addresses(): readonly string[] {
    return this.#address === undefined ? [] : [`grpc ${this.#address}`]
  }

  register(name: string, { unary, serverStream, duplex = new Map() }: RpcService): void {
    assert(/^[A-Za-z]\w*$/.test(name), 'a service has a plain name')
    for (const [method, handler] of unary) this.handle(`${name}/${method}`, (call, session) => this.#serveUnary(handler, call, session))
    for (const [method, handler] of serverStream)
      this.handle(`${name}/${method}`, (call, session) => this.#serveStream(handler, call, session))
    for (const [method, handler] of duplex)
      this.handleWire(`${name}/${method}`, (wire, session) => this.#serveDuplex(handler, wire, session))
  }

  /** Registers an authenticated long-lived stream, served over a dedicated socket or gRPC. */
  handleWire(call: string, serve: WireHandler): void {
    const guarded: WireHandler = (wire, session) => {
      try {
        serve(wire, session)
      } catch (error) {
        this.failWire(call, wire, error)
      }
    }
    this.handle(call, (served, session) =>
      guarded(new GrpcServerWire(served, (reason) => brokenStream(session.peer.nodeId, call, reason)), session),
    )
    this.#wireHandlers.set(call, guarded)
  }

  /** Registers a call for authenticated nodes and operators. */
  handle(call: string, serve: (call: ServerCall, session: Session) => void): void {
    this.#register(call, (served) => {
      const session = this.#authenticator.sessionOf(served)
      if (session === undefined) {
        served.emit('error', unauthenticated())
        return
      }
      this.#metrics.calls.add(1)
      serve(served, session)
    })
  }

  /** Registers an unauthenticated call. Its only input is the header `key`. */
  handleUnauthenticated(call: string, key: string, answer: (header: Buffer) => Promise<Buffer>): void {
    this.#register(call, (served) => {
      answer(binaryHeader(served, key)).then(
        (bytes) => reply(served, bytes),
        (error: unknown) => this.fail(served, error),
      )
    })
  }

  fail(call: ServerCall, error: unknown): void {
    this.#noteFailure(call.getPath(), error)
    call.emit('error', new CallFailure(error))
  }

  failWire(call: string, wire: ServerWire, error: unknown): void {
    this.#noteFailure(pathOf(call), error)
    wire.fail(toPeerError(error))
  }

  /** Rejects with a `listenError`. */
  start(): Promise<void> {
    const { host, port } = this.#options
    const address = joinAddress(host, port)
    return new Promise((resolve, reject) => {
      this.#server.bindAsync(address, serverCredentials(this.#certificates), (error, bound) => {
        if (error !== null) {
          const code = /\bE[A-Z]{3,}\b/.exec(error.message)?.[0]
          reject(listenError(address, Object.assign(error, { code })))
          return
        }
        for (const http2 of http2ServersOf(this.#server)) {
          widenWindows(http2, WINDOW_BYTES)
          if (this.#certificates === undefined) this.#acceptor.interceptPlain(http2)
          else this.#acceptor.interceptTls(http2 as Http2SecureServer)
        }
        this.#address = joinAddress(host, bound)
        resolve()
      })
    })
  }

  /** Reloads the certificates. If they are unusable, rejects with `configInvalid` and keeps the old ones. */
  async reload(): Promise<void> {
    const tls = this.#certificates === undefined ? undefined : await this.#options.readTls?.()
    if (tls !== undefined) this.#certificates?.replace(tls)
  }

  /** Closes all connections. Calls in flight fail with an unknown outcome. */
  stop(): Promise<void> {
    this.#server.forceShutdown()
    this.#acceptor.close()
    return Promise.resolve()
  }

  /** Any error other than a PlatformError is a bug, and its message is logged only on this node. */
  #noteFailure(path: string, error: unknown): void {
    this.#metrics.failures.add(1)
    if (!isPlatformError(error)) this.#logger.log('error', 'a call from another node failed', { call: path, error: messageOf(error) })
  }

  /** A client whose socket is refused falls back to gRPC, where it receives the reason. */
  #admit({ ticket, call }: Preface): ((socket: Socket) => void) | undefined {
    const session = this.#authenticator.redeem(ticket)
    const serve = this.#wireHandlers.get(call)
    if (session === undefined || serve === undefined) return undefined
    this.#metrics.calls.add(1)
    this.#metrics.sockets.add(1)
    const broken = (reason: string): PlatformError => brokenStream(session.peer.nodeId, call, reason)
    const { messageBytesMax, directSocket } = this.#options
    return (socket) => serve(new SocketWire(socket, this.#clock, { messageBytesMax, directSocket, broken }), session)
  }

  #register(call: string, serve: (call: ServerCall) => void): void {
    const isNew = this.#server.register(pathOf(call), serve, asIs, asIs, 'bidi')
    assert(isNew, 'a call is served by one handler')
  }

  #serveHandshake(registry: PeerRegistry): void {
    const { nodeId } = registry.self
    const refuse = (call: ServerCall, error: unknown): void => {
      this.#logger.log('warn', 'refused another node', { node: nodeId, from: call.getPeer(), reason: messageOf(error) })
      this.#metrics.refused(isPlatformError(error) ? refusalReasonOf(error) : undefined)
      this.fail(call, error)
    }
    this.#register('Peer/Meet', (call) => {
      try {
        reply(call, this.#authenticator.exchangeHellos(call))
      } catch (error) {
        // Peers redial a dead broker until it is removed, and log the failure themselves.
        if (isPlatformError(error) && isStaleAddress(error)) this.fail(call, error)
        else refuse(call, error)
      }
    })
    this.#register('Peer/Prove', (call) => {
      this.#authenticator.prove(call).then(
        () => {
          this.#metrics.admitted.add(1)
          reply(call, NO_BYTES)
        },
        (error: unknown) => refuse(call, error),
      )
    })
  }

  #serveUnary(handler: UnaryHandler, call: ServerCall, { peer }: Session): void {
    let hasRequest = false
    call.on('data', (request: Buffer) => {
      if (hasRequest) return
      hasRequest = true
      call.pause()
      // A handler that throws while it decodes the request fails this call only.
      new Promise<Buffer>((resolve) => resolve(handler(request, peer))).then(
        (answer) => reply(call, answer),
        (error: unknown) => this.fail(call, error),
      )
    })
    call.on('end', () => hasRequest || this.fail(call, new PlatformError(ERROR_CODES.invalid, 'a call has no request')))
  }

  #serveStream(handler: ServerStreamHandler, call: ServerCall, { peer }: Session): void {
    call.once('data', (request: Buffer) => {
      call.pause()
      try {
        const source = handler(
          request,
          {
            write: (message) => call.write(message),
            end: (error) => (error === undefined ? call.end() : this.fail(call, error)),
          },
          peer,
        )
        call.on('drain', () => call.cancelled || call.writableEnded || source.onDrain())
        call.on('cancelled', () => call.writableEnded || source.onCancel())
      } catch (error) {
        this.fail(call, error)
      }
    })
  }

  #serveDuplex(handler: DuplexHandler, wire: ServerWire, { peer }: Session): void {
    const stream = new DuplexStream(this.#clock, this.#options.messageBytesMax)
    stream.listen(handler(stream, peer))
    stream.attach(wire)
  }
}

export const forNodesOnly = (call: string): PlatformError =>
  new PlatformError(ERROR_CODES.invalid, `${call} is for nodes of the cluster only`)

function reply(call: ServerCall, answer: Buffer): void {
  call.write(answer)
  call.end()
}
