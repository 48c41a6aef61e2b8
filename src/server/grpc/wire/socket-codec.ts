// SPDX-License-Identifier: Apache-2.0
// What two nodes say to each other on the socket of a stream.
//
//   caller   = greeting, element*
//   called   = TAKEN, element*                 or it closes the socket, and the caller uses gRPC
//   greeting = MARK, ticket, length, call      ticket: 32 bytes (seal.ts); length: 8 bits; call: "Service/method"
//   element  = header, bytes                   header: 32 bits, big-endian: the kind in the upper 3, the count of bytes in the others
//
// The bytes of `room` are 32 bits: how many more bytes of messages the reader has taken. Those of `failure` are an outcome (status.ts).
import { setUint32 } from '#base/binary/bytes'
import { behindHeader, byteCountOf, type Gathered } from '#base/binary/gathered'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

/** No connection of HTTP/2 begins with this byte. */
export const MARK = 0xd7
export const TAKEN = 1
export const TICKET_BYTES = 32

export const KIND = Object.freeze({ message: 0, room: 1, accepted: 2, end: 3, failure: 4 })

export const HEADER_BYTES = 4
const KIND_SHIFT = 29
const LENGTH = 2 ** KIND_SHIFT - 1

export const encodeGreeting = (ticket: Buffer, call: string): Buffer =>
  Buffer.concat([Buffer.of(MARK), ticket, Buffer.of(Buffer.byteLength(call)), Buffer.from(call)])

export function encodeElement(kind: number, bytes: Gathered): Gathered {
  const writer = behindHeader(HEADER_BYTES, bytes)
  setUint32(writer.small, 0, kind * 2 ** KIND_SHIFT + byteCountOf(bytes))
  return writer.finish()
}

/** Finds the elements in what a socket brings. Each is copied once, into memory of its own: chunks are only borrowed, and logs keep entries for long. */
export class ElementReader {
  readonly #bytesMax: number
  readonly #take: (kind: number, bytes: Buffer) => void
  /** Of the element that is being read. */
  #header = 0
  #headerBytes = 0
  #bytes: Buffer | undefined
  #filled = 0

  constructor(bytesMax: number, take: (kind: number, bytes: Buffer) => void) {
    this.#bytesMax = bytesMax
    this.#take = take
  }

  /** Returns a refusal of an element that is too large; nothing is to be added after that. */
  add(chunk: Buffer): PlatformError | undefined {
    for (let at = 0; at < chunk.length; ) {
      for (; this.#headerBytes < HEADER_BYTES && at < chunk.length; this.#headerBytes++)
        this.#header = (this.#header << 8) | (chunk[at++] as number)
      if (this.#headerBytes < HEADER_BYTES) break
      const length = this.#header & LENGTH
      if (length > this.#bytesMax)
        return new PlatformError(ERROR_CODES.tooLarge, `a message of ${length} bytes is larger than the ${this.#bytesMax} that nodes take`)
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
    this.#take(this.#header >>> KIND_SHIFT, bytes)
  }
}
