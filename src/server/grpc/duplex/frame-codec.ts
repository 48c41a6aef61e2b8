// SPDX-License-Identifier: Apache-2.0
// Packs a bidirectional stream's frames into transport messages. One message costs as much CPU time as many small frames.
//
//   message  = element*              up to about 256 KiB
//   element  = header, bytes         header: 32 bits, big-endian: the kind in the upper 2, the count of bytes in the others
//   frame    = part* last            elements of kind 1 and 0; only frames that do not fit into a message have parts
//   end      = code, text            kind 2, the last of the stream: 16 bits, the number of the error or 0, and its message in UTF-8

import { must } from '#base/assert'
import { setUint32 } from '#base/binary/bytes'
import { asOneBuffer, byteCountOf, copiedCountOf, type Gathered, GatherWriter, withHeaderSpace } from '#base/binary/gathered'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { malformed } from '#contract/proto/message-codec'
import { decodeOutcome, encodeOutcome, OUTCOME_BYTES_MIN } from '../wire/status.ts'

/** Fits a 256 KiB batch and its headers. */
const MESSAGE_BYTES = 260 * 1024
const HEADER_BYTES = 4
const PART = 0x4000_0000
const END = 0x8000_0000
const LENGTH = 0x3fff_ffff
const NO_BYTES: Buffer = Buffer.alloc(0)

/** Queues outgoing frames and the end marker, and packs them into messages. */
export class FramePacker {
  readonly #frames: Gathered[] = []
  /** Index of the first queued frame. */
  #first = 0
  #end: Buffer | undefined
  #bytes = 0

  /** Queued bytes, including headers. */
  get bytes(): number {
    return this.#bytes
  }

  add(frame: Gathered): void {
    this.#frames.push(frame)
    this.#bytes += HEADER_BYTES + byteCountOf(frame)
  }

  end(error: PlatformError | undefined): void {
    const outcome = encodeOutcome(error)
    this.#end = Buffer.concat([Buffer.alloc(HEADER_BYTES), outcome])
    this.#end.writeUInt32BE(END + outcome.length)
  }

  clear(): void {
    this.#frames.length = 0
    this.#first = this.#bytes = 0
  }

  /** The next message; undefined if the queue is empty. */
  take(): Gathered | undefined {
    const frame = this.#frames[this.#first]
    if (frame === undefined) {
      const end = this.#end
      this.#end = undefined
      return end
    }
    return HEADER_BYTES + byteCountOf(frame) > MESSAGE_BYTES ? this.#takePart(asOneBuffer(frame)) : this.#takeFrames()
  }

  /** Takes one message's worth of an oversized frame and leaves the rest queued. */
  #takePart(frame: Buffer): Gathered {
    const length = MESSAGE_BYTES - HEADER_BYTES
    const writer = withHeaderSpace(HEADER_BYTES, frame.subarray(0, length))
    setUint32(writer.small, 0, PART + length)
    this.#frames[this.#first] = frame.subarray(length)
    this.#bytes -= length
    return writer.finish()
  }

  #takeFrames(): Gathered {
    const frames = this.#frames
    let size = 0
    let smallBytes = 0
    let next = this.#first
    for (; next < frames.length; next++) {
      const frame = must(frames[next], 'the frame is queued')
      const withNext = size + HEADER_BYTES + byteCountOf(frame)
      if (withNext > MESSAGE_BYTES) break
      size = withNext
      smallBytes += HEADER_BYTES + copiedCountOf(frame)
    }
    const writer = new GatherWriter(smallBytes)
    for (let index = this.#first; index < next; index++) {
      const frame = must(frames[index], 'the frame is queued')
      setUint32(writer.small, writer.at, byteCountOf(frame))
      writer.at += HEADER_BYTES
      writer.add(frame)
      frames[index] = NO_BYTES
    }
    this.#bytes -= size
    // A busy writer never empties the array, so compact it once more than half is consumed.
    if (next * 2 > frames.length) {
      frames.splice(0, next)
      this.#first = 0
    } else this.#first = next
    return writer.finish()
  }
}

/** Extracts frames from one message at a time, so that a reader can pause at any frame. */
export class FrameUnpacker {
  readonly #frameBytesMax: number
  #message = NO_BYTES
  #at = 0
  #parts: Buffer[] = []
  #partBytes = 0
  #end: { readonly error: PlatformError | undefined } | undefined

  constructor(frameBytesMax: number) {
    this.#frameBytesMax = frameBytesMax
  }

  /** Set once `next` has reached the end marker. */
  get end(): { readonly error: PlatformError | undefined } | undefined {
    return this.#end
  }

  /** Call only after `next` has returned undefined. */
  add(message: Buffer): void {
    this.#message = message
    this.#at = 0
  }

  /** Throws `invalid` or `tooLarge`. */
  next(): Buffer | undefined {
    while (this.#at < this.#message.length) {
      const from = this.#at + HEADER_BYTES
      if (from > this.#message.length) throw malformed('truncated frame header')
      const header = this.#message.readUInt32BE(this.#at)
      this.#at = from + (header & LENGTH)
      if (this.#at > this.#message.length) throw malformed('truncated frame')
      const bytes = this.#message.subarray(from, this.#at)
      if (header >= END) {
        this.#end = { error: decodeEnd(bytes) }
        break
      }
      if (header < PART && this.#parts.length === 0) return bytes
      this.#addPart(bytes)
      if (header < PART) return this.#joinParts()
    }
    this.#message = NO_BYTES
    return undefined
  }

  #addPart(bytes: Buffer): void {
    this.#partBytes += bytes.length
    if (this.#partBytes > this.#frameBytesMax)
      throw new PlatformError(ERROR_CODES.tooLarge, `a frame exceeds this node's limit of ${this.#frameBytesMax} bytes`)
    this.#parts.push(bytes)
  }

  #joinParts(): Buffer {
    const frame = Buffer.concat(this.#parts, this.#partBytes)
    this.#parts = []
    this.#partBytes = 0
    return frame
  }
}

function decodeEnd(bytes: Buffer): PlatformError | undefined {
  if (bytes.length < OUTCOME_BYTES_MIN) throw malformed('the end of a stream has no code')
  return decodeOutcome(bytes)
}
