// SPDX-License-Identifier: Apache-2.0
// Wire format of a stream's dedicated socket.
//
//   client   = preface, element*
//   server   = PREFACE_ACK, element*           or it closes the socket, and the client uses gRPC
//   preface  = MARK, ticket, length, call      ticket: 32 bytes; length: 8 bits; call: "Service/method"
//   element  = header, bytes                   header: 32 bits, big-endian: the kind in the upper 3, the count of bytes in the others
//
// A `credit` element holds a u32: the message bytes consumed since the last one. A `failure` holds an outcome (status.ts). An
// `urgency` holds a u8 that applies to the following elements (base/async/coalescing.ts).
import { setUint32 } from '#base/binary/bytes'
import { byteCountOf, type Gathered, withHeaderSpace } from '#base/binary/gathered'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

/** No HTTP/2 connection starts with this byte. */
export const MARK = 0xd7
export const PREFACE_ACK = 1
export const TICKET_BYTES = 32

export const KIND = Object.freeze({ message: 0, credit: 1, accepted: 2, end: 3, failure: 4, urgency: 5 })

export const HEADER_BYTES = 4
const KIND_SHIFT = 29
const LENGTH = 2 ** KIND_SHIFT - 1

export const encodePreface = (ticket: Buffer, call: string): Buffer =>
  Buffer.concat([Buffer.of(MARK), ticket, Buffer.of(Buffer.byteLength(call)), Buffer.from(call)])

export function encodeElement(kind: number, bytes: Gathered): Gathered {
  const writer = withHeaderSpace(HEADER_BYTES, bytes)
  setUint32(writer.small, 0, kind * 2 ** KIND_SHIFT + byteCountOf(bytes))
  return writer.finish()
}

/** Parses elements from socket chunks. Each is copied once into its own buffer, because chunks are reused and logs retain entries. */
export class ElementReader {
  readonly #bytesMax: number
  readonly #onElement: (kind: number, bytes: Buffer) => void
  /** State of the element being read. */
  #header = 0
  #headerBytes = 0
  #bytes: Buffer | undefined
  #filled = 0

  constructor(bytesMax: number, onElement: (kind: number, bytes: Buffer) => void) {
    this.#bytesMax = bytesMax
    this.#onElement = onElement
  }

  /** Returns an error if an element is too large, after which the reader must not be used. */
  add(chunk: Buffer): PlatformError | undefined {
    for (let at = 0; at < chunk.length; ) {
      for (; this.#headerBytes < HEADER_BYTES && at < chunk.length; this.#headerBytes++)
        this.#header = (this.#header << 8) | (chunk[at++] as number)
      if (this.#headerBytes < HEADER_BYTES) break
      const length = this.#header & LENGTH
      if (length > this.#bytesMax)
        return new PlatformError(
          ERROR_CODES.tooLarge,
          `a message of ${length} bytes exceeds the limit of ${this.#bytesMax} bytes between nodes`,
        )
      const end = Math.min(chunk.length, at + length - this.#filled)
      this.#bytes ??= Buffer.allocUnsafeSlow(length)
      this.#filled += chunk.copy(this.#bytes, this.#filled, at, end)
      if (this.#filled === length) this.#finish(this.#bytes)
      at = end
    }
    return undefined
  }

  #finish(bytes: Buffer): void {
    this.#headerBytes = this.#filled = 0
    this.#bytes = undefined
    this.#onElement(this.#header >>> KIND_SHIFT, bytes)
  }
}
