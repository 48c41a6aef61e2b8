// SPDX-License-Identifier: Apache-2.0
// gRPC calls as length-prefixed frames on a simulated connection, which supplies the faults. HTTP/2 and its flow control are left out.
import { bytes, type Codec, decode, encode, text, uint, union, type ValueOf } from '#base/binary/codec'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { GrpcCall, ServeGrpc } from '#base/port/grpc'
import type { Channel } from '#base/port/network'

const CALL = { id: uint, method: text, clientId: text, request: bytes }
/** A stream has only its first request, and stays open until the connection ends. */
export const GRPC_REQUEST = union({ call: CALL, callWithLogin: { ...CALL, username: text, password: text } })
export const GRPC_RESPONSE = union({ message: { id: uint, response: bytes }, end: { id: uint } })

const LENGTH_BYTES = 4
const malformed = (reason: string): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, `a simulated gRPC frame ${reason}`)

export function frameOf<Frame>(codec: Codec<Frame>, frame: Frame): Buffer {
  const framed = Buffer.concat([Buffer.alloc(LENGTH_BYTES), encode(codec, frame)])
  framed.writeUInt32BE(framed.length)
  return framed
}

/** Returns the function that takes the chunks of a connection. */
export function frameReader<Frame>(codec: Codec<Frame>, onFrame: (frame: Frame) => void): (chunk: Buffer) => void {
  let rest = Buffer.alloc(0)
  return (chunk) => {
    rest = Buffer.concat([rest, chunk])
    while (rest.length >= LENGTH_BYTES && rest.length >= rest.readUInt32BE()) {
      const frame = rest.subarray(LENGTH_BYTES, rest.readUInt32BE())
      rest = rest.subarray(LENGTH_BYTES + frame.length)
      onFrame(decode(codec, frame, malformed))
    }
  }
}

export const serveSimulatedGrpc: ServeGrpc = (channel, service, handler) => {
  const calls = new Set<ServerCall>()
  const onRequest = (frame: ValueOf<typeof GRPC_REQUEST>): void => {
    const call = new ServerCall(channel, frame.id, headersOf(frame))
    calls.add(call)
    call.onClose(() => calls.delete(call))
    if (service.bidirectionalMethods.includes(frame.method)) handler.onStream(frame.method, call, requestsOf(call, frame.request))
    else handler.onCall(frame.method, call, frame.request)
  }
  return {
    onData: frameReader(GRPC_REQUEST, onRequest),
    onDrain: () => {},
    onEnd: () => channel.destroy(),
    onClose: () => {
      for (const call of calls) call.close()
    },
    limitCalls: () => {},
    drain: () => {},
  }
}

type Headers = Readonly<Record<string, string>>

/** The password travels as RocketMQ's security token, which takes the place of the signature. */
function headersOf(frame: ValueOf<typeof GRPC_REQUEST>): Headers {
  const anonymous = { 'x-mq-client-id': frame.clientId }
  if (frame.kind === 'call') return anonymous
  const authorization = `MQv2-HMAC-SHA1 Credential=${frame.username}, SignedHeaders=x-mq-date-time, Signature=${'0'.repeat(40)}`
  return { ...anonymous, authorization, 'x-mq-session-token': frame.password }
}

async function* requestsOf(call: GrpcCall, first: Buffer): AsyncIterable<Buffer> {
  const closed = new Promise<void>((resolve) => call.onClose(resolve))
  yield first
  await closed
}

class ServerCall implements GrpcCall {
  readonly deadlineMs = Number.POSITIVE_INFINITY
  readonly isCongested = false
  readonly headerBytes = 0
  readonly #channel: Channel
  readonly #id: number
  readonly #headers: Headers
  /** Undefined once the call has ended. */
  #listeners: (() => void)[] | undefined = []

  constructor(channel: Channel, id: number, headers: Headers) {
    this.#channel = channel
    this.#id = id
    this.#headers = headers
  }

  header(name: string): string | undefined {
    return this.#headers[name]
  }

  onClose(listener: () => void): void {
    if (this.#listeners === undefined) queueMicrotask(listener)
    else this.#listeners.push(listener)
  }

  write(response: Buffer): void {
    if (this.#listeners !== undefined) this.#channel.write(frameOf(GRPC_RESPONSE, { kind: 'message', id: this.#id, response }))
  }

  end(): void {
    if (this.#listeners !== undefined) this.#channel.write(frameOf(GRPC_RESPONSE, { kind: 'end', id: this.#id }))
    this.close()
  }

  close(): void {
    const listeners = this.#listeners ?? []
    this.#listeners = undefined
    for (const listener of listeners) listener()
  }
}
