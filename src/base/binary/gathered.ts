// SPDX-License-Identifier: Apache-2.0
// Bytes on their way to a socket, in pieces. Each layer puts its headers around the large pieces and copies only the small ones: a copy of a batch costs fresh memory,
// and with that collections of garbage, for each node that it is sent to.
import { assert } from '../assert.ts'

/** The bytes of all pieces, one after the other. None of them may change afterwards. */
export type Gathered = Buffer | readonly Buffer[]

/** A piece of its own costs about as much as copying so many bytes. */
const COPIED_BYTES_MAX = 4_000

export const isOnePiece = (bytes: Gathered): bytes is Buffer => !Array.isArray(bytes)

export function byteCountOf(bytes: Gathered): number {
  if (isOnePiece(bytes)) return bytes.length
  let count = 0
  for (const piece of bytes) count += piece.length
  return count
}

export const asOneBuffer = (bytes: Gathered): Buffer => (isOnePiece(bytes) ? bytes : Buffer.concat(bytes))

/** How many of the bytes `GatherWriter.add` copies. */
export function copiedCountOf(bytes: Gathered): number {
  if (isOnePiece(bytes)) return bytes.length > COPIED_BYTES_MAX ? 0 : bytes.length
  let count = 0
  for (const piece of bytes) count += copiedCountOf(piece)
  return count
}

/** Puts headers and pieces together. Headers are written into `small` at `at`, by the caller. */
export class GatherWriter {
  readonly small: Buffer
  at = 0
  #pieces: Buffer[] | undefined
  /** What is before it in `small` is among the pieces. */
  #cut = 0

  /** `smallBytes`: those of the headers, and `copiedCountOf` all that is going to be added. */
  constructor(smallBytes: number) {
    this.small = Buffer.allocUnsafe(smallBytes)
  }

  add(bytes: Gathered): void {
    if (!isOnePiece(bytes)) for (const piece of bytes) this.add(piece)
    else if (bytes.length > COPIED_BYTES_MAX) this.#cutHere().push(bytes)
    else {
      this.small.set(bytes, this.at)
      this.at += bytes.length
    }
  }

  /** One buffer when nothing large was added. */
  finish(): Gathered {
    assert(this.at === this.small.length, 'what is gathered has the size that was counted')
    return this.#pieces === undefined ? this.small : this.#cutHere()
  }

  #cutHere(): Buffer[] {
    this.#pieces ??= []
    if (this.at > this.#cut) this.#pieces.push(this.small.subarray(this.#cut, this.at))
    this.#cut = this.at
    return this.#pieces
  }
}

/** A header of `headerBytes`, which the caller writes into `small`, and `bytes` behind it. */
export function behindHeader(headerBytes: number, bytes: Gathered): GatherWriter {
  const writer = new GatherWriter(headerBytes + copiedCountOf(bytes))
  writer.at = headerBytes
  writer.add(bytes)
  return writer
}

/** What is left of the buffers after their first `length` bytes. Empty ones are left out. */
export function withoutPrefix(buffers: readonly Buffer[], length: number): Buffer[] {
  const rest: Buffer[] = []
  let skip = length
  for (const buffer of buffers) {
    if (buffer.length > skip) rest.push(skip === 0 ? buffer : buffer.subarray(skip))
    skip = Math.max(0, skip - buffer.length)
  }
  return rest
}
