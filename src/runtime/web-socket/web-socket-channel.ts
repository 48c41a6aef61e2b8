// SPDX-License-Identifier: Apache-2.0
// MQTT over WebSocket (MQTT 5 section 6), layered on a socket channel. Binary messages form one byte stream; their boundaries are
// insignificant.
import type { Socket } from 'node:net'
import { must } from '#base/assert'
import type { Channel, ChannelHandler, ClientCertificate, CloseReason, Transport } from '#base/port/network'
import { SocketChannel } from '../socket/socket-channel.ts'
import { binaryFrameHead, CLOSE_CODE, closePayload, type FrameHandler, FrameReader, frameOf, OPCODE } from './web-socket-frame.ts'

/** Time allowed for the peer to close after the close frame. */
const CLOSE_MS_MAX = 2_000
/** Pings are ignored above this backlog: the peer is not reading, and only the latest needs a pong (RFC 6455, 5.5.3). */
const PONG_QUEUE_BYTES_MAX = 4_096
/** Smaller payloads are concatenated with the frame header, which is cheaper than two writes. */
const COPIED_BYTES_MAX = 16 * 1024

export class WebSocketChannel implements Channel, ChannelHandler, FrameHandler {
  readonly subprotocol: string | undefined
  readonly #inner: Channel
  readonly #frames: FrameReader
  /** Undefined only while `accept` runs. */
  #handler: ChannelHandler | undefined
  /** The peer's protocol violation, if any. */
  #violation: Error | undefined
  /** Whether the current chunk completed a message. */
  #hasDelivered = false
  /** A close frame was sent; no frame may follow. */
  #isClosing = false

  private constructor(inner: Channel, messageBytesMax: number, subprotocol: string | undefined) {
    this.subprotocol = subprotocol
    this.#inner = inner
    this.#frames = new FrameReader(this, messageBytesMax)
  }

  /** Takes over a socket that has just been upgraded. */
  static open(
    socket: Socket,
    transport: 'ws' | 'wss',
    certificate: ClientCertificate | undefined,
    messageBytesMax: number,
    accept: (channel: Channel) => ChannelHandler,
    subprotocol?: string,
  ): void {
    SocketChannel.open(socket, transport, certificate, (inner) => {
      const channel = new WebSocketChannel(inner, messageBytesMax, subprotocol)
      channel.#handler = accept(channel)
      return channel
    })
  }

  // Channel: called by the owner.

  get transport(): Transport {
    return this.#inner.transport
  }

  get remote(): string {
    return this.#inner.remote
  }

  get certificate(): ClientCertificate | undefined {
    return this.#inner.certificate
  }

  write(bytes: Buffer): void {
    if (!this.#isClosing) this.#writeFrame(OPCODE.binary, bytes)
  }

  /** Uses one frame, because some clients cannot reassemble a packet from several. */
  writeJoined(head: Buffer, body: Buffer): void {
    if (this.#isClosing) return
    this.#inner.write(Buffer.concat([binaryFrameHead(head.length + body.length), head]))
    this.#inner.write(body)
  }

  queuedBytes(): number {
    return this.#inner.queuedBytes()
  }

  setHandler(handler: ChannelHandler): void {
    this.#handler = handler
  }

  pause(): void {
    this.#inner.pause()
  }

  resume(): void {
    this.#inner.resume()
  }

  probe(): void {
    this.#inner.probe?.()
  }

  end(graceMs: number, reason: CloseReason = 'done'): void {
    this.#close(closePayload(CLOSE_CODE[reason]), graceMs)
  }

  /** The close frame is best effort. */
  destroy(reason?: CloseReason): void {
    if (reason !== undefined && !this.#isClosing) this.#writeFrame(OPCODE.close, closePayload(CLOSE_CODE[reason]))
    this.#isClosing = true
    this.#inner.destroy()
  }

  // ChannelHandler: called by the socket.

  onData(chunk: Buffer): void {
    this.#hasDelivered = false
    this.#frames.push(chunk)
    if (!this.#hasDelivered && !this.#isClosing) this.#owner().onPart?.(chunk.length)
  }

  onDrain(): void {
    this.#owner().onDrain()
  }

  /** The peer half-closed, so no close frame is sent. */
  onEnd(): void {
    this.#inner.end(CLOSE_MS_MAX)
  }

  onBroken(): void {
    const owner = this.#owner()
    if (owner.onBroken === undefined) this.destroy()
    else owner.onBroken()
  }

  onClose(error: Error | undefined): void {
    this.#owner().onClose(this.#violation ?? error)
  }

  // FrameHandler: called by the frame reader.

  onPayload(bytes: Buffer): void {
    this.#hasDelivered = true
    if (!this.#isClosing) this.#owner().onData(bytes)
  }

  onPing(payload: Buffer): void {
    if (!this.#isClosing && this.queuedBytes() <= PONG_QUEUE_BYTES_MAX) this.#writeFrame(OPCODE.pong, payload)
  }

  /** Echoes the close code (RFC 6455, 5.5.1). */
  onCloseFrame(payload: Buffer): void {
    this.#close(payload.subarray(0, 2), CLOSE_MS_MAX)
  }

  onViolation(code: number, sentence: string): void {
    this.#violation ??= new Error(sentence)
    this.#close(closePayload(code), CLOSE_MS_MAX)
  }

  #owner(): ChannelHandler {
    return must(this.#handler, 'events come after accept has returned')
  }

  #close(payload: Buffer, graceMs: number): void {
    if (this.#isClosing) return
    this.#writeFrame(OPCODE.close, payload)
    this.#isClosing = true
    this.#inner.end(graceMs)
  }

  #writeFrame(opcode: number, payload: Buffer): void {
    const parts = frameOf(opcode, payload)
    if (payload.length <= COPIED_BYTES_MAX) this.#inner.write(Buffer.concat(parts))
    else for (const part of parts) this.#inner.write(part)
  }
}
