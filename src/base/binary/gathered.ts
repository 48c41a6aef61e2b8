// SPDX-License-Identifier: Apache-2.0
// Buffer lists for vectored writes. Each layer adds its headers around large buffers and copies only small ones, which avoids
// allocating a copy of every batch for every peer.
import { assert } from '../assert.ts'

/** The concatenation of one or more buffers, none of which may be modified afterwards. */
export type Gathered = Buffer | readonly Buffer[]

/** A separate buffer costs about as much as copying this many bytes. */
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

/** Assembles headers and payloads. The caller writes headers directly into `small` at `at`. */
export class GatherWriter {
  readonly small: Buffer
  at = 0
  #pieces: Buffer[] | undefined
  /** Offset up to which `small` is already in `#pieces`. */
  #cut = 0

  /** `smallBytes` is the size of the headers plus `copiedCountOf` everything that will be added. */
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
    assert(this.at === this.small.length, 'the written size equals the reserved size')
    return this.#pieces === undefined ? this.small : this.#cutHere()
  }

  #cutHere(): Buffer[] {
    this.#pieces ??= []
    if (this.at > this.#cut) this.#pieces.push(this.small.subarray(this.#cut, this.at))
    this.#cut = this.at
    return this.#pieces
  }
}

/** Reserves `headerBytes` at the start of `small` for the caller, followed by `bytes`. */
export function withHeaderSpace(headerBytes: number, bytes: Gathered): GatherWriter {
  const writer = new GatherWriter(headerBytes + copiedCountOf(bytes))
  writer.at = headerBytes
  writer.add(bytes)
  return writer
}

/** Drops the first `length` bytes and any empty buffers. */
export function withoutPrefix(buffers: readonly Buffer[], length: number): Buffer[] {
  const rest: Buffer[] = []
  let skip = length
  for (const buffer of buffers) {
    if (buffer.length > skip) rest.push(skip === 0 ? buffer : buffer.subarray(skip))
    skip = Math.max(0, skip - buffer.length)
  }
  return rest
}
