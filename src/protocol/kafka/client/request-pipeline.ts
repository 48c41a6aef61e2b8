// SPDX-License-Identifier: Apache-2.0
// A socket to one broker, on which requests are pipelined. Responses arrive in request order, and the first failure ends them all.
import { messageOf, type PlatformError } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { OutgoingSocket, SocketHandler, SourceClients } from '#base/port/source-client'
import { withServerNameAdvice } from '#base/server-name'
import type { BrokerAddress, RemoteCluster } from '#contract/client/kafka-gateway'
import { type Api, readResponse, writeRequest } from '../codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from '../codec/field.ts'
import { blocked, outage } from './client-error.ts'

const SIZE_BYTES = 4
const CORRELATION_ID_BYTES = 4
/** Above the 100 MiB that Kafka accepts in a request, and so above any batch that it can return. */
const RESPONSE_BYTES_MAX = 128 * 1024 * 1024
/** OpenSSL's codes for a certificate that either side does not trust. */
const UNTRUSTED = /CERT|UNABLE_TO_VERIFY|UNKNOWN_CA/

interface InFlight {
  readonly name: string
  readonly correlationId: number
  readonly timeoutMs: number
  /** Throws if the response is malformed. */
  readonly resolve: (frame: Buffer) => void
  readonly reject: (error: PlatformError) => void
}

export interface PipelinePorts {
  readonly clock: Clock
  readonly sources: Pick<SourceClients, 'socket'>
}

export class RequestPipeline implements SocketHandler {
  /** The broker, for messages. */
  readonly name: string
  readonly #clock: Clock
  readonly #cluster: RemoteCluster
  readonly #socket: OutgoingSocket
  readonly #inFlight: InFlight[] = []
  /** Times only the oldest request, since a broker works on one request of a connection at a time. */
  #timer: Timer | undefined
  #nextCorrelationId = 0
  readonly #size = Buffer.alloc(SIZE_BYTES)
  /** What is being received: `#size`, or the frame that follows it. */
  #target: Buffer = this.#size
  #filled = 0
  #failure: PlatformError | undefined

  /** Throws if the TLS settings are unusable. */
  constructor({ clock, sources }: PipelinePorts, cluster: RemoteCluster, { host, port }: BrokerAddress) {
    this.name = host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
    this.#clock = clock
    this.#cluster = cluster
    try {
      this.#socket = sources.socket({ host, port, tls: cluster.tls }, this)
    } catch (error) {
      throw blocked(`cannot connect to ${this.name}: ${messageOf(error)}`)
    }
  }

  get isOpen(): boolean {
    return this.#failure === undefined
  }

  send<Request extends Shape, Response extends Shape>(
    kind: Api<Request, Response>,
    version: number,
    request: WrittenShape<Request>,
    timeoutMs: number,
  ): Promise<ReadShape<Response>> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) throw this.#failure
      const correlationId = this.#nextCorrelationId
      this.#nextCorrelationId = (correlationId + 1) % 2 ** 31
      const pieces = writeRequest(kind, { version, correlationId, clientId: this.#cluster.clientId }, request)
      this.#inFlight.push({
        name: kind.name,
        correlationId,
        timeoutMs,
        resolve: (frame) => resolve(readResponse(kind, version, frame)),
        reject,
      })
      if (this.#inFlight.length === 1) this.#restartTimer()
      // Callers bound their requests in flight, and so the socket's buffer.
      for (const piece of pieces) this.#socket.write(piece)
    })
  }

  /** Closes the socket, and rejects the pending and all later requests. */
  fail(failure: PlatformError): void {
    if (this.#failure !== undefined) return
    this.#failure = failure
    this.#timer?.cancel()
    this.#socket.destroy()
    for (const { reject } of this.#inFlight.splice(0)) reject(failure)
  }

  opened(): void {}

  drained(): void {}

  received(chunk: Buffer): void {
    for (let at = 0; at < chunk.length && this.isOpen; ) {
      const copied = chunk.copy(this.#target, this.#filled, at)
      at += copied
      this.#filled += copied
      if (this.#filled < this.#target.length) return
      this.#filled = 0
      if (this.#target === this.#size) this.#beginFrame(this.#size.readInt32BE(0))
      else this.#endFrame(this.#target)
    }
  }

  closed(reason: string | undefined): void {
    if (reason !== undefined && UNTRUSTED.test(reason))
      this.fail(blocked(withServerNameAdvice(`a certificate was rejected on the connection to ${this.name}: ${reason}`)))
    else if (reason !== undefined) this.fail(outage(`the connection to ${this.name} failed: ${reason}`))
    else this.fail(outage(`${this.name} closed the connection${this.#closeAdvice()}`))
  }

  /** A broker that wants TLS hangs up at the first request, and one that wants SASL at the second. */
  #closeAdvice(): string {
    const unanswered = this.#inFlight[0]?.correlationId
    if (unanswered === 0 && this.#cluster.tls === undefined) return ': it may require TLS'
    return unanswered === 1 && this.#cluster.login === undefined ? ': it may require a username and password' : ''
  }

  #beginFrame(size: number): void {
    if (size >= CORRELATION_ID_BYTES && size <= RESPONSE_BYTES_MAX && this.#inFlight.length > 0) this.#target = Buffer.allocUnsafe(size)
    else this.fail(outage(`${this.name} sent no Kafka response${this.#closeAdvice()}`))
  }

  #endFrame(frame: Buffer): void {
    this.#target = this.#size
    const request = this.#inFlight[0] as InFlight
    try {
      if (frame.readInt32BE(0) !== request.correlationId) throw outage('wrong correlation id')
      request.resolve(frame)
      this.#inFlight.shift()
      this.#restartTimer()
    } catch (error) {
      this.fail(outage(`cannot decode the ${request.name} response of ${this.name}: ${messageOf(error)}`))
    }
  }

  #restartTimer(): void {
    this.#timer?.cancel()
    const oldest = this.#inFlight[0]
    if (oldest === undefined) return
    const { name, timeoutMs } = oldest
    this.#timer = this.#clock.after(timeoutMs, () => this.fail(outage(`${this.name} did not answer ${name} within ${timeoutMs} ms`)))
  }
}
