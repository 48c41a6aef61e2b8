// SPDX-License-Identifier: Apache-2.0
// Implements the gRPC port with grpc-js. Each channel has a server of its own, because grpc-js does not tell a handler which injected
// connection a call came from.
import { constants, type IncomingHttpHeaders, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2'
import { Duplex, Readable } from 'node:stream'
import { Server, ServerCredentials, type ServerDuplexStream, type ServerWritableStream, status } from '@grpc/grpc-js'
import type { GrpcCall, GrpcHandler, ServeGrpc } from '#base/port/grpc'
import type { Channel } from '#base/port/network'
import { http2ServersOf, interceptStreams, transportOf, widenWindows } from './http2-servers.ts'

const WINDOW_BYTES = 1 << 20
const QUEUED_BYTES_MAX = 1 << 20
const QUEUE_ENTRY_BYTES = 128
const KEEPALIVE_MS = 60_000
const CLOSE_GRACE_MS = 1_000
const TIMEOUT_UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000 }
const TIMEOUT_MS_MAX = 2 ** 31 - 1

type SingleRequestCall = ServerWritableStream<Buffer, Buffer>
type BidirectionalCall = ServerDuplexStream<Buffer, Buffer>

const unchanged = (bytes: Buffer): Buffer => bytes

export const serveGrpc: ServeGrpc = (channel, service, handler) => {
  const server = new Server({
    'grpc.enable_channelz': 0,
    'grpc.max_receive_message_length': service.requestBytesMax,
    'grpc.max_concurrent_streams': service.callsMax,
    'grpc.keepalive_time_ms': KEEPALIVE_MS,
    'grpc.keepalive_timeout_ms': KEEPALIVE_MS,
  })
  const pathOf = (method: string): string => `/${service.name}/${method}`
  // On the wire, a unary response is a stream of one message.
  for (const method of service.methods) {
    const onCall = (call: SingleRequestCall): void => handler.onCall(method, new Call(call, handler), call.request)
    server.register(pathOf(method), onCall, unchanged, unchanged, 'serverStream')
  }
  for (const method of service.bidirectionalMethods) {
    const onStream = (call: BidirectionalCall): void => handler.onStream(method, new Call(call, handler), requestsOf(call, handler))
    server.register(pathOf(method), onStream, unchanged, unchanged, 'bidi')
  }
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure())
  const socket = new ChannelStream(channel)
  const bidirectionalPaths = new Set(service.bidirectionalMethods.map(pathOf))
  const limit = new CallLimit(service.callsMax, service.longLivedMethods.map(pathOf))
  for (const http2 of http2ServersOf(server)) {
    widenWindows(http2, WINDOW_BYTES)
    http2.on('session', (session) => limit.attach(session))
    interceptStreams(http2, (stream, headers, serve) => {
      if ((headers['grpc-encoding'] ?? 'identity') !== 'identity') return refuseCompression(stream)
      dropDistantDeadline(headers)
      serve()
      limit.onStream(stream, headers[':path'] ?? '')
      meterRequests(stream, bidirectionalPaths.has(headers[':path'] ?? ''), handler)
    })
  }
  injector.injectConnection(socket)
  return {
    onData(chunk) {
      if (!socket.push(chunk)) channel.pause()
    },
    onDrain: () => socket.onDrain(),
    onEnd: () => void socket.destroy(),
    onClose() {
      socket.destroy()
      server.forceShutdown()
    },
    drain: () => injector.destroy(),
    limitCalls: (count) => limit.set(count),
  }
}

/** Changes a connection's SETTINGS_MAX_CONCURRENT_STREAMS. */
class CallLimit {
  readonly #max: number
  readonly #longLivedPaths: readonly string[]
  #session: ServerHttp2Session | undefined
  readonly #open = { longLived: 0, short: 0 }
  #isLowered = false
  #unsent: number | undefined

  constructor(max: number, longLivedPaths: readonly string[]) {
    this.#max = max
    this.#longLivedPaths = longLivedPaths
  }

  attach(session: ServerHttp2Session): void {
    this.#session = session.on('localSettings', () => this.#send())
  }

  onStream(stream: ServerHttp2Stream, path: string): void {
    const kind = this.#longLivedPaths.includes(path) ? 'longLived' : 'short'
    this.#open[kind]++
    stream.on('close', () => this.#open[kind]--)
  }

  /** Spares a client that keeps to the count anyway, because a lower limit would also refuse the long polls that are on their way. */
  set(count: number): void {
    if (!this.#isLowered && this.#open.short <= count) return
    this.#isLowered = count < this.#max
    this.#unsent = count
    this.#send()
  }

  /** Sends one change at a time, because Node destroys a session that has ten unacknowledged ones. */
  #send(): void {
    const session = this.#session
    if (this.#unsent === undefined || session === undefined || session.destroyed || session.pendingSettingsAck) return
    session.settings({ maxConcurrentStreams: Math.min(this.#open.longLived + this.#unsent, this.#max) })
    this.#unsent = undefined
  }
}

/**
 * grpc-js truncates a timeout to 32 bits of milliseconds, so one above 24 days may end the call at once. RocketMQ's Java client gives
 * its telemetry stream 60 years. Eight digits of a unit below a second cannot overflow.
 */
function dropDistantDeadline(headers: IncomingHttpHeaders): void {
  const timeout = String(headers['grpc-timeout'] ?? '')
  if (Number.parseInt(timeout, 10) * (TIMEOUT_UNIT_MS[timeout.slice(-1)] ?? 0) > TIMEOUT_MS_MAX) headers['grpc-timeout'] = undefined
}

/** grpc-js would inflate the requests of all calls at once, before authentication and outside the memory budget. */
function refuseCompression(stream: ServerHttp2Stream): void {
  const refusal = {
    'grpc-status': status.UNIMPLEMENTED,
    'grpc-message': 'gRPC compression is not supported',
    'grpc-accept-encoding': 'identity',
  }
  stream.on('error', () => {}).resume()
  if (!stream.closed && !stream.destroyed) stream.respond({ 'content-type': 'application/grpc', ...refusal }, { endStream: true })
}

/**
 * Accounts for what grpc-js buffers. Its listener runs first, and pauses the stream at each complete request. It passes a request of a
 * bidirectional call on at once, but holds any other until the client half-closes.
 */
function meterRequests(stream: ServerHttp2Stream, isBidirectional: boolean, handler: GrpcHandler): void {
  let buffered = 0
  const release = (): void => {
    if (buffered > 0) handler.onBuffered(-buffered)
    buffered = 0
  }
  stream.prependListener('end', release).on('close', release)
  stream.on('data', ({ length }: Buffer) => {
    const isComplete = stream.isPaused()
    if (stream.closed || (isComplete && isBidirectional)) return release()
    buffered += length
    handler.onBuffered(length)
    if (!isComplete && handler.isOverBudget) stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM)
  })
}

/** Queues a stream's requests within the budget. Left to itself, grpc-js would read 16 requests of any size ahead. */
function requestsOf(call: BidirectionalCall, handler: GrpcHandler): AsyncIterable<Buffer> {
  const queue = new Readable({ objectMode: true, read: () => {} })
  let queuedBytes = 0
  let isOpen = true
  const account = (bytes: number): void => {
    queuedBytes += bytes
    if (bytes !== 0) handler.onBuffered(bytes)
  }
  const close = (): void => {
    if (isOpen) queue.push(null)
    isOpen = false
  }
  call.on('data', (request: Buffer) => {
    if (!isOpen) return
    if (queuedBytes > QUEUED_BYTES_MAX || (queuedBytes > 0 && handler.isOverBudget)) {
      close()
      return transportOf(call).sendStatus({ code: status.RESOURCE_EXHAUSTED, details: 'too many requests are waiting on this stream' })
    }
    account(QUEUE_ENTRY_BYTES + request.length)
    queue.push(request)
  })
  call.on('end', close).on('cancelled', () => {
    close()
    account(-queuedBytes)
  })
  return (async function* () {
    for await (const request of queue as AsyncIterable<Buffer>) {
      if (call.cancelled) return
      account(-QUEUE_ENTRY_BYTES - request.length)
      yield request
    }
  })()
}

class Call implements GrpcCall {
  readonly #call: SingleRequestCall | BidirectionalCall
  readonly #handler: GrpcHandler
  #unsentBytes = 0
  #isEnded = false

  constructor(call: SingleRequestCall | BidirectionalCall, handler: GrpcHandler) {
    this.#call = call
    this.#handler = handler
    this.onClose(() => this.#addUnsent(-this.#unsentBytes))
  }

  get deadlineMs(): number {
    return Number(this.#call.getDeadline())
  }

  get isCongested(): boolean {
    return this.#unsentBytes > QUEUED_BYTES_MAX
  }

  get headerBytes(): number {
    let bytes = 0
    for (const [name, value] of Object.entries(this.#call.metadata.getMap())) bytes += name.length + value.length
    return bytes
  }

  header(name: string): string | undefined {
    return this.#call.metadata.get(name)[0]?.toString()
  }

  /** grpc-js also emits 'cancelled' after a normal end. */
  onClose(listener: () => void): void {
    this.#call.on('cancelled', listener)
  }

  write(response: Buffer): void {
    const call = this.#call
    if (call.cancelled || this.#isEnded) return
    this.#addUnsent(response.length)
    transportOf(call).sendMessage(response, () => this.#addUnsent(call.cancelled ? 0 : -response.length))
  }

  end(): void {
    if (!this.#isEnded) transportOf(this.#call).sendStatus({ code: status.OK, details: 'OK' })
    this.#isEnded = true
  }

  #addUnsent(bytes: number): void {
    this.#unsentBytes += bytes
    if (bytes !== 0) this.#handler.onBuffered(bytes)
  }
}

/** A channel as the stream that Node's HTTP/2 server needs. */
class ChannelStream extends Duplex {
  readonly #channel: Channel
  #resumeWriting: (() => void) | undefined

  constructor(channel: Channel) {
    super({ readableHighWaterMark: WINDOW_BYTES })
    this.#channel = channel
  }

  onDrain(): void {
    const resume = this.#resumeWriting
    this.#resumeWriting = undefined
    resume?.()
  }

  override _read(): void {
    this.#channel.resume()
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: () => void): void {
    this.#channel.write(Buffer.concat(chunks.map(({ chunk }) => chunk)))
    if (this.#channel.queuedBytes() > QUEUED_BYTES_MAX) this.#resumeWriting = done
    else done()
  }

  override _final(done: () => void): void {
    this.#channel.end(CLOSE_GRACE_MS)
    done()
  }

  override _destroy(_error: Error | null, done: (error: null) => void): void {
    this.#channel.end(CLOSE_GRACE_MS)
    done(null)
  }
}
