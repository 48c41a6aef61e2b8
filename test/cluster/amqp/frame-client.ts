// SPDX-License-Identifier: Apache-2.0
// A client that sends exact frames, including those that no library would.
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { ByteWriter } from '#base/binary/byte-writer'
import { EMPTY_TABLE } from '../../../src/protocol/amqp/codec/field-table.ts'
import {
  FRAME_BYTES_MAX,
  FRAME_CONTENT_HEADER,
  FRAME_END,
  FRAME_HEARTBEAT,
  FRAME_METHOD,
  PROTOCOL_HEADER,
} from '../../../src/protocol/amqp/codec/frame.ts'
import { FrameDecoder } from '../../../src/protocol/amqp/codec/frame-decoder.ts'
import { decodeMethod, encodeMethod, type Method } from '../../../src/protocol/amqp/codec/methods.ts'
import { until } from '../eventually.ts'
import type { TestScope } from '../server-process.ts'

export const frame = (type: number, channel: number, payload: Buffer): Buffer =>
  new ByteWriter().uint8(type).uint16(channel).uint32(payload.length).bytes(payload).uint8(FRAME_END).take()

export const methodFrame = (channel: number, method: Method): Buffer => frame(FRAME_METHOD, channel, encodeMethod(method))

export const publishFrame = (routingKey: string, exchange = '', channel = 1): Buffer =>
  methodFrame(channel, { name: 'basic.publish', ticket: 0, exchange, routingKey, mandatory: false, immediate: false })

export const headerFrame = (size: number, properties: Buffer = Buffer.alloc(2), channel = 1): Buffer =>
  frame(FRAME_CONTENT_HEADER, channel, new ByteWriter().uint16(60).uint16(0).uint64(size).bytes(properties).take())

export const openFrame = (channel: number): Buffer => methodFrame(channel, { name: 'channel.open', outOfBand: '' })

export class FrameClient {
  readonly socket: Socket
  /** Received, and not yet taken by `expect`. */
  readonly methods: Method[] = []
  heartbeats = 0

  private constructor(port: number) {
    const decoder = new FrameDecoder({
      onFrame: (type, _channel, bytes, start, end) => {
        if (type === FRAME_METHOD) this.methods.push(decodeMethod(bytes.subarray(start, end)))
        else if (type === FRAME_HEARTBEAT) this.heartbeats++
      },
    })
    decoder.frameBytesMax = FRAME_BYTES_MAX
    this.socket = connect({ port, host: '127.0.0.1', noDelay: true })
    this.socket.on('data', (chunk: Buffer) => decoder.push(chunk)).on('error', () => {})
  }

  /** Logs in as guest and opens channel 1. */
  static async open(context: TestScope, port: number, { heartbeat = 0, channelMax = 2047, proxyHeader = '' } = {}): Promise<FrameClient> {
    const client = new FrameClient(port)
    context.after(() => void client.socket.destroy())
    const response = Buffer.from('\0guest\0guest')
    client.send(Buffer.from(proxyHeader), PROTOCOL_HEADER)
    client.send(methodFrame(0, { name: 'connection.start-ok', clientProperties: EMPTY_TABLE, mechanism: 'PLAIN', response, locale: '' }))
    await client.expect('connection.start')
    client.send(
      methodFrame(0, { ...(await client.expect('connection.tune')), name: 'connection.tune-ok', heartbeat, channelMax }),
      methodFrame(0, { name: 'connection.open', virtualHost: '/', capabilities: '', insist: false }),
      openFrame(1),
    )
    await client.expect('connection.open-ok')
    await client.expect('channel.open-ok')
    return client
  }

  send(...frames: readonly Buffer[]): void {
    this.socket.write(Buffer.concat(frames))
  }

  async expect<Name extends Method['name']>(name: Name): Promise<Method<Name>> {
    await until(() => this.methods.length > 0 || this.socket.destroyed)
    const method = this.methods.shift()
    assert.equal(method?.name, name, JSON.stringify(method) ?? 'the connection was closed')
    return method as Method<Name>
  }
}
