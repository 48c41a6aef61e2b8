// SPDX-License-Identifier: Apache-2.0
// Splits a connection's input into frames, in place. Only a frame that spans chunks is copied, after its size has been checked.
import { getUint16, getUint32 } from '#base/binary/bytes'
import { AmqpError } from './amqp-error.ts'
import { FRAME_BODY, FRAME_END, FRAME_HEADER_BYTES, FRAME_HEARTBEAT, FRAME_METHOD, FRAME_OVERHEAD_BYTES } from './frame.ts'

export interface FrameHandler {
  /** The payload is `bytes[start, end)`, and is valid for as long as the current chunk. */
  onFrame(type: number, channel: number, bytes: Buffer, start: number, end: number): void
}

/** The limit before the frame size is negotiated. It has room for a large token. */
const HANDSHAKE_FRAME_BYTES_MAX = 32 * 1024

export class FrameDecoder {
  /** Applies to the payload, as in RabbitMQ, because some clients do not count the framing. */
  frameBytesMax = HANDSHAKE_FRAME_BYTES_MAX
  readonly #handler: FrameHandler
  /** An incomplete frame, or only its header while the size is unknown. */
  #partial: Buffer | undefined
  #filled = 0

  constructor(handler: FrameHandler) {
    this.#handler = handler
  }

  /** Takes over the stream of another decoder. */
  continueFrom(other: FrameDecoder): void {
    this.#partial = other.#partial
    this.#filled = other.#filled
  }

  /** Throws FRAME_ERROR, after which the frame boundaries are lost and the decoder must not be used. */
  push(chunk: Buffer): void {
    for (let at = 0; at < chunk.length; ) {
      if (this.#partial !== undefined) {
        at += this.#fill(this.#partial, chunk, at)
        continue
      }
      const available = chunk.length - at
      const size = available < FRAME_HEADER_BYTES ? FRAME_HEADER_BYTES : this.#frameSize(chunk, at)
      if (size > available) this.#partial = Buffer.allocUnsafe(size)
      else {
        this.#emit(chunk, at, size)
        at += size
      }
    }
  }

  /** Returns the number of bytes taken from the chunk. */
  #fill(partial: Buffer, chunk: Buffer, at: number): number {
    const copied = chunk.copy(partial, this.#filled, at)
    this.#filled += copied
    if (this.#filled < partial.length) return copied
    if (partial.length === FRAME_HEADER_BYTES) {
      this.#partial = Buffer.allocUnsafe(this.#frameSize(partial, 0))
      this.#partial.set(partial)
    } else {
      this.#partial = undefined
      this.#filled = 0
      this.#emit(partial, 0, partial.length)
    }
    return copied
  }

  #frameSize(bytes: Buffer, at: number): number {
    const type = bytes[at] as number
    const size = getUint32(bytes, at + 3)
    if ((type < FRAME_METHOD || type > FRAME_BODY) && type !== FRAME_HEARTBEAT)
      throw new AmqpError('FRAME_ERROR', `type ${type}: unknown_frame`)
    if (size > this.frameBytesMax) {
      const reason = `{frame_too_large,${size},${this.frameBytesMax - FRAME_OVERHEAD_BYTES}}`
      throw new AmqpError('FRAME_ERROR', `type ${type}, all octets = <<>>: ${reason}`)
    }
    return size + FRAME_OVERHEAD_BYTES
  }

  #emit(bytes: Buffer, at: number, size: number): void {
    const end = at + size - 1
    if (bytes[end] !== FRAME_END) throw new AmqpError('FRAME_ERROR', `type ${bytes[at]}: {invalid_frame_end_marker,${bytes[end]}}`)
    this.#handler.onFrame(bytes[at] as number, getUint16(bytes, at + 1), bytes, at + FRAME_HEADER_BYTES, end)
  }
}
