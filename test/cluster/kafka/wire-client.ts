// SPDX-License-Identifier: Apache-2.0
// A Kafka client that sends the requests a test names, in the versions it names, and does nothing by itself.
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { API_VERSIONS_KEY, type Api, isFlexible } from '../../../src/protocol/kafka/codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from '../../../src/protocol/kafka/codec/field.ts'
import { WireReader } from '../../../src/protocol/kafka/codec/wire-reader.ts'
import { WireWriter } from '../../../src/protocol/kafka/codec/wire-writer.ts'
import { FrameDecoder } from '../../../src/protocol/kafka/connection/frame-decoder.ts'
import type { TestScope } from '../server-process.ts'

const CLIENT_ID = 'wire-client'

export class WireClient {
  readonly socket: Socket
  readonly closed: Promise<void>
  readonly #waiting = new Map<number, { resolve(frame: Buffer): void; reject(error: Error): void }>()
  clientId = CLIENT_ID
  #correlationId = 0

  constructor(socket: Socket) {
    this.socket = socket
    const frames = new FrameDecoder()
    socket.on('data', (chunk: Buffer) => {
      frames.add(chunk)
      while (frames.nextKey !== undefined) {
        const frame = frames.take()
        this.#waiting.get(frame.readInt32BE(0))?.resolve(frame)
        this.#waiting.delete(frame.readInt32BE(0))
      }
    })
    socket.on('error', () => {})
    this.closed = new Promise((resolve) => socket.on('close', () => resolve()))
    void this.closed.then(() => {
      for (const { reject } of this.#waiting.values()) reject(new Error('the connection was closed'))
    })
  }

  static async connect(context: TestScope, port: number): Promise<WireClient> {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    await once(socket, 'connect')
    context.after(() => void socket.destroy())
    return new WireClient(socket)
  }

  /** Uses the highest version by default. Rejects when the connection ends before the response has come. */
  async call<Request extends Shape, Response extends Shape>(
    api: Api<Request, Response>,
    request: NoInfer<WrittenShape<Request>>,
    version = api.versions[1],
  ): Promise<ReadShape<Response>> {
    if (this.socket.destroyed) throw new Error('the connection was closed')
    const correlationId = this.send(api, request, version)
    const frame = await new Promise<Buffer>((resolve, reject) => this.#waiting.set(correlationId, { resolve, reject }))
    return readResponse(api, version, frame)
  }

  /** Waits for no response. Returns the correlation id. */
  send<Request extends Shape, Response extends Shape>(
    api: Api<Request, Response>,
    request: NoInfer<WrittenShape<Request>>,
    version = api.versions[1],
  ): number {
    this.socket.write(requestFrame(api, request, { version, correlationId: ++this.#correlationId, clientId: this.clientId }))
    return this.#correlationId
  }
}

/** Encodes a request with its size prefix. */
export function requestFrame<Request extends Shape, Response extends Shape>(
  api: Api<Request, Response>,
  request: NoInfer<WrittenShape<Request>>,
  {
    version,
    correlationId,
    clientId = CLIENT_ID,
  }: { readonly version: number; readonly correlationId: number; readonly clientId?: string },
): Buffer {
  const writer = new WireWriter()
  writer.int32(0)
  writer.int16(api.key)
  writer.int16(version)
  writer.int32(correlationId)
  writer.string(clientId)
  writer.version = version
  writer.isFlexible = isFlexible(api, version)
  writer.noTags()
  api.request.write(writer, request)
  const frame = Buffer.concat(writer.finish())
  frame.writeInt32BE(frame.length - 4, 0)
  return frame
}

/** `frame` excludes the size prefix. */
export function readResponse<Request extends Shape, Response extends Shape>(
  api: Api<Request, Response>,
  version: number,
  frame: Buffer,
): ReadShape<Response> {
  const reader = new WireReader(frame, 4)
  reader.version = version
  reader.isFlexible = isFlexible(api, version)
  if (api.key !== API_VERSIONS_KEY) reader.skipTags()
  return api.response.read(reader)
}
