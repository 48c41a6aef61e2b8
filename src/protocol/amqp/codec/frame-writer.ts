// SPDX-License-Identifier: Apache-2.0
// Encodes a connection's outgoing frames into one pooled buffer. An idle connection holds none.
import type { BufferPool } from '#base/binary/buffer-pool'
import { copyBytes } from '#base/binary/byte-copier'
import { setUint16, setUint32, writeUint64 } from '#base/binary/bytes'
import {
  BASIC_CLASS,
  FRAME_BODY,
  FRAME_BYTES_MIN,
  FRAME_CONTENT_HEADER,
  FRAME_END,
  FRAME_HEADER_BYTES,
  FRAME_HEARTBEAT,
  FRAME_METHOD,
  FRAME_OVERHEAD_BYTES,
  PROPERTIES_OFFSET,
} from './frame.ts'
import { encodeMethod, METHOD_ID_BYTES, METHODS, type Method, TAG_AND_FLAGS_BYTES } from './methods.ts'

export interface FrameSink {
  /** The writer has started a buffer, so `flush` must be called soon. */
  scheduleFlush(): void
  /** Returns whether the bytes have been consumed, so that their buffer can be reused. */
  write(bytes: Buffer): boolean
}

const BUFFER_BYTES_MIN = 256
/** A buffer is written early instead of growing beyond this, which is what a socket takes in one system call. */
const BUFFER_BYTES_MAX = 64 * 1024
const EMPTY: Buffer = Buffer.alloc(0)

export class FrameWriter {
  frameBytesMax = FRAME_BYTES_MIN
  readonly #pool: BufferPool
  readonly #sink: FrameSink
  #bytes = EMPTY
  #length = 0
  /** The size of the last write, which predicts the next. */
  #lastLength = 0

  constructor(pool: BufferPool, sink: FrameSink) {
    this.#pool = pool
    this.#sink = sink
  }

  /** A content header cannot be split into several frames. */
  get propertiesBytesMax(): number {
    return this.frameBytesMax - FRAME_OVERHEAD_BYTES - PROPERTIES_OFFSET
  }

  heartbeat(): void {
    this.#frame(FRAME_HEARTBEAT, 0, 0)
  }

  /** Returns the size of the frame. */
  method(channel: number, method: Method): number {
    const payload = encodeMethod(method)
    const at = this.#frame(FRAME_METHOD, channel, payload.length)
    this.#bytes.set(payload, at)
    return payload.length + FRAME_OVERHEAD_BYTES
  }

  /** basic.ack. Returns the size of the frame. */
  ack(channel: number, tag: number, isMultiple: boolean): number {
    const size = METHOD_ID_BYTES + TAG_AND_FLAGS_BYTES
    const at = this.#frame(FRAME_METHOD, channel, size)
    setUint32(this.#bytes, at, METHODS['basic.ack'].id)
    this.#tagAndFlag(at + METHOD_ID_BYTES, tag, isMultiple)
    return size + FRAME_OVERHEAD_BYTES
  }

  /** basic.deliver. `address[start, end)` holds the exchange and the routing key as short strings. */
  deliver(channel: number, consumerTag: Buffer, tag: number, isRedelivered: boolean, address: Buffer, start: number, end: number): void {
    const at = this.#frame(FRAME_METHOD, channel, METHOD_ID_BYTES + 1 + consumerTag.length + TAG_AND_FLAGS_BYTES + end - start)
    const bytes = this.#bytes
    setUint32(bytes, at, METHODS['basic.deliver'].id)
    bytes[at + METHOD_ID_BYTES] = consumerTag.length
    const tagAt = copyBytes(bytes, at + METHOD_ID_BYTES + 1, consumerTag, 0, consumerTag.length)
    this.#tagAndFlag(tagAt, tag, isRedelivered)
    copyBytes(bytes, tagAt + TAG_AND_FLAGS_BYTES, address, start, end)
  }

  /** The content header and the body frames. The properties extend from `start` to the end of their buffer. */
  content(channel: number, properties: Buffer, start: number, body: Buffer): void {
    const headerAt = this.#frame(FRAME_CONTENT_HEADER, channel, PROPERTIES_OFFSET + properties.length - start)
    setUint32(this.#bytes, headerAt, BASIC_CLASS << 16)
    writeUint64(this.#bytes, body.length, headerAt + 4)
    copyBytes(this.#bytes, headerAt + PROPERTIES_OFFSET, properties, start, properties.length)
    const step = this.frameBytesMax - FRAME_OVERHEAD_BYTES
    for (let from = 0; from < body.length; from += step) {
      const fragment = body.length <= step ? body : body.subarray(from, from + step)
      const at = this.#frame(FRAME_BODY, channel, fragment.length)
      this.#bytes.set(fragment, at)
    }
  }

  flush(): void {
    const bytes = this.#bytes
    const length = this.#length
    if (length === 0) return
    this.#bytes = EMPTY
    this.#length = 0
    this.#lastLength = length
    if (this.#sink.write(bytes.subarray(0, length))) this.#pool.release(bytes)
  }

  #tagAndFlag(at: number, tag: number, flag: boolean): void {
    writeUint64(this.#bytes, tag, at)
    this.#bytes[at + 8] = Number(flag)
  }

  /** Appends a frame and returns the offset of its payload. May replace `#bytes`, so call it before reading that field. */
  #frame(type: number, channel: number, size: number): number {
    const frameBytes = size + FRAME_OVERHEAD_BYTES
    if (this.#length + frameBytes > this.#bytes.length) this.#grow(frameBytes)
    const bytes = this.#bytes
    const at = this.#length
    this.#length += frameBytes
    bytes[at] = type
    setUint16(bytes, at + 1, channel)
    setUint32(bytes, at + 3, size)
    bytes[this.#length - 1] = FRAME_END
    return at + FRAME_HEADER_BYTES
  }

  #grow(frameBytes: number): void {
    if (this.#length + frameBytes > BUFFER_BYTES_MAX) this.flush()
    const old = this.#bytes
    const expected = Math.min(Math.max(2 * old.length, this.#lastLength, BUFFER_BYTES_MIN), BUFFER_BYTES_MAX)
    this.#bytes = this.#pool.take(Math.max(this.#length + frameBytes, expected))
    copyBytes(this.#bytes, 0, old, 0, this.#length)
    this.#pool.release(old)
    this.#sink.scheduleFlush()
  }
}
