// SPDX-License-Identifier: Apache-2.0
// Implements RpcClient over gRPC. Unary calls and server streams to a node share one connection, separate from Raft traffic.
import type { ClientReadableStream, ServiceError, StatusObject } from '@grpc/grpc-js'
import { status as GRPC } from '@grpc/grpc-js'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexListener, RpcClient, RpcDuplex, RpcStream, RpcStreamHandler } from '#contract/client/cluster/rpc'
import { DuplexStream } from './duplex/duplex-stream.ts'
import { deadline, type GrpcLink } from './grpc-link.ts'
import type { GrpcPool } from './grpc-pool.ts'
import { brokenStream, failureOf, isUnauthenticated, refusalOf } from './wire/status.ts'

export class GrpcClient implements RpcClient {
  readonly #pool: GrpcPool

  constructor(pool: GrpcPool) {
    this.#pool = pool
  }

  async unary(to: NodeId, call: string, request: Buffer, deadlineMs: number): Promise<Buffer> {
    const deadlineAt = deadline(this.#pool.clock, deadlineMs)
    for (let isFirst = true; ; isFirst = false) {
      const link = await this.#link(to, deadlineMs)
      try {
        return await link.unary(call, request, deadlineAt)
      } catch (error) {
        if (isPlatformError(error)) throw error
        const status = error as ServiceError
        // The channel reconnected to a restarted peer. The call had no effect, so repeat the handshake and retry.
        if (isUnauthenticated(status) && isFirst) this.#pool.discard(to, link)
        else throw this.#failure(to, link, call, status)
      }
    }
  }

  serverStream(to: NodeId, call: string, request: Buffer, handler: RpcStreamHandler): RpcStream {
    const stream = new CallStream(handler)
    this.#pool
      .callLink(to)
      .then((link) => stream.attach(link.serverStream(call, request), (status) => this.#streamFailure(to, link, call, status)))
      .catch((error: unknown) => {
        if (!isPlatformError(error)) throw error
        stream.end(error)
      })
    return stream
  }

  duplex(to: NodeId, call: string, listener: DuplexListener): RpcDuplex {
    const stream = new DuplexStream(this.#pool.clock, this.#pool.messageBytesMax)
    stream.listen(listener)
    const wired = this.#pool.streamLink(to).then((link) => link.wire(call))
    wired.then(
      (wire) => stream.attach(wire),
      (error: unknown) => {
        if (!isPlatformError(error)) throw error
        stream.abort(error)
      },
    )
    return stream
  }

  #link(to: NodeId, deadlineMs: number): Promise<GrpcLink> {
    return new Promise((resolve, reject) => {
      const timeout = this.#pool.clock.after(deadlineMs, () =>
        reject(new PlatformError(ERROR_CODES.unreachable, `node ${to} was not reached in time`, { detail: { node: to } })),
      )
      const settle =
        <T>(how: (value: T) => void) =>
        (value: T): void => {
          timeout.cancel()
          how(value)
        }
      this.#pool.callLink(to).then(settle(resolve), settle(reject))
    })
  }

  #failure(to: NodeId, link: GrpcLink, call: string, status: StatusObject): PlatformError {
    const failure = refusalOf(to, call, status)
    if (failure !== undefined) return failure
    if (isBroken(status)) this.#pool.discard(to, link)
    const detail = { node: to, call }
    return new PlatformError(ERROR_CODES.outcomeUnknown, `node ${to} has not answered ${call}: ${status.details}`, { detail })
  }

  #streamFailure(to: NodeId, link: GrpcLink, call: string, status: StatusObject): PlatformError {
    const failure = failureOf(status)
    if (failure !== undefined) return failure
    if (isBroken(status)) this.#pool.discard(to, link)
    return brokenStream(to, call, status.details)
  }
}

const isBroken = (status: StatusObject): boolean => status.code === GRPC.UNAVAILABLE || isUnauthenticated(status)

/** The client's handle on a server stream. Usable before the connection is established. */
class CallStream implements RpcStream {
  readonly #handler: RpcStreamHandler
  #stream: ClientReadableStream<Buffer> | undefined
  #isPaused = false
  #isEnded = false

  constructor(handler: RpcStreamHandler) {
    this.#handler = handler
  }

  attach(stream: ClientReadableStream<Buffer>, failure: (status: StatusObject) => PlatformError): void {
    this.#stream = stream
    // Every outcome arrives as 'status'. Failures are also emitted as 'error', which needs a listener.
    stream.on('error', () => undefined)
    stream.on('data', (message: Buffer) => this.#isEnded || this.#handler.onMessage(message))
    stream.once('status', (status: StatusObject) => {
      const error = status.code === GRPC.OK ? undefined : failure(status)
      if (error !== undefined || stream.readableEnded) this.end(error)
      else stream.once('end', () => this.end(undefined))
    })
    if (this.#isPaused) stream.pause()
    if (this.#isEnded) stream.cancel()
  }

  end(error: PlatformError | undefined): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#handler.onEnd(error)
  }

  pause(): void {
    this.#isPaused = true
    this.#stream?.pause()
  }

  resume(): void {
    this.#isPaused = false
    this.#stream?.resume()
  }

  cancel(): void {
    this.#isEnded = true
    this.#stream?.cancel()
  }
}
