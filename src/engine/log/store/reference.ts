// SPDX-License-Identifier: Apache-2.0
// A reference locates one topic's records in a chunk of a segment log: by entry, and for a sparse topic also by byte range.
//
//   reference := crc u32 | kind u8 | records | bytes | first entry | whole, pieces or inline
//   whole     := entry*                                            kind 1      the entries after the first
//   pieces    := append time | term | sum u32 | piece*             kind 2      `sum` is the CRC-32C of the bytes of all pieces, one after the other
//   inline    := record batch                                       kind 3      the records themselves: their entries are gone
//   piece     := entry | base? | gap | length                                  consecutive records
//
// Integers without a width are LEB128. `entry` is the delta from the previous entry: 0 for the first piece and within one entry.
// `base` is the delta of the entry's base position from the previous entry's, or the chunk's; it is omitted within one entry. `gap`
// counts from the end of the previous piece, or of the batch header. Both checksums are seeded with the key, which detects a misplaced
// reference or misplaced records.

import { copyBytes } from '#base/binary/byte-copier'
import { ByteReader } from '#base/binary/byte-reader'
import { setUint32 } from '#base/binary/bytes'
import { crc32c } from '#base/binary/crc32c'
import { writeVarint } from '#base/binary/varint'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import { BATCH_HEADER_BYTES, RecordBatch } from '#contract/record/record-batch'
import { corruptLog, runBaseOf } from './key-layout.ts'

const KIND = { whole: 1, pieces: 2, inline: 3 } as const
const HEAD_BYTES = 5
/** Enough for one piece, or for the header. */
const HEADROOM_BYTES = 64

/** Consecutive records in the batch that an entry holds. */
export interface Piece {
  /** Index of the entry. */
  readonly index: number
  /** Base position of its batch. */
  readonly base: Position
  /** The byte offset in the entry's data. */
  readonly offset: number
  readonly length: number
}

export interface Pieces {
  /** The append time of the chunk's first batch, ms since 1970. */
  readonly appendTimeMs: number
  readonly term: number
  /** CRC-32C of the bytes of all pieces, seeded with `keySum` of the reference. */
  readonly sum: number
  /** In the order of the log. */
  readonly list: readonly Piece[]
}

/** The records of one topic in one chunk. */
export interface Reference {
  /** The chunk's base position. */
  readonly base: Position
  readonly recordCount: number
  /** Bytes of the records as they are in their batches. */
  readonly recordBytes: number
  /** The indexes of the entries that hold the records, ascending. */
  readonly entries: readonly number[]
  /** Undefined when the topic fills so much of the chunk that reading whole entries is cheaper. */
  readonly pieces: Pieces | undefined
  /** Records that were relocated into the reference. `entries` is then [Infinity], which is never compacted, and `pieces` is empty. */
  readonly inline?: RecordBatch
}

const NO_PIECES: Pieces = Object.freeze({ appendTimeMs: 0, term: 0, sum: 0, list: Object.freeze([]) })

/** Encodes a reference that contains its records. */
export function encodeInline(key: Buffer, recordCount: number, run: Buffer): Buffer {
  const head = Buffer.alloc(HEAD_BYTES + 4)
  head[4] = KIND.inline
  head.writeUInt32BE(recordCount, HEAD_BYTES)
  const value = Buffer.concat([head, run])
  value.writeUInt32BE(crc32c(value, keySum(key), 4), 0)
  return value
}

function decodeInline(base: Position, value: Buffer): Reference {
  const inline = RecordBatch.parse(value.subarray(HEAD_BYTES + 4))
  const recordCount = value.readUInt32BE(HEAD_BYTES)
  return { base, recordCount, recordBytes: inline.bytes.length, entries: [Number.POSITIVE_INFINITY], pieces: NO_PIECES, inline }
}

/** The seed of the checksums that are stored under a key. */
export const keySum = (key: Buffer): number => crc32c(key)

/** A reusable encoder of references. */
export class ReferenceWriter {
  #bytes = Buffer.allocUnsafe(1024)
  #at = 0
  #sumAt = 0
  #sum = 0
  #entry = 0
  #base: Position = 0
  #end = 0

  /** Begins a reference to whole entries. */
  beginWhole(recordCount: number, recordBytes: number, firstEntry: number): void {
    this.#begin(KIND.whole, recordCount, recordBytes, firstEntry)
  }

  /** Starts a reference to pieces, which are added with `piece`. */
  beginPieces(
    key: Buffer,
    base: Position,
    recordCount: number,
    recordBytes: number,
    firstEntry: number,
    appendTimeMs: number,
    term: number,
  ): void {
    this.#begin(KIND.pieces, recordCount, recordBytes, firstEntry)
    this.#integer(appendTimeMs)
    this.#integer(term)
    this.#sumAt = this.#at
    this.#at += 4
    this.#sum = keySum(key)
    this.#base = base
    this.#end = -1
  }

  /** Adds a whole entry. Repeating the previous index has no effect. */
  entry(index: number): void {
    if (index === this.#entry) return
    this.#ensureCapacity()
    this.#integer(index - this.#entry)
    this.#entry = index
  }

  /** Adds the records at `bytes[start, end)` of the batch in entry `index`. */
  piece(index: number, base: Position, bytes: Buffer, start: number, end: number): void {
    this.#ensureCapacity()
    this.#integer(index - this.#entry)
    if (index !== this.#entry || this.#end < 0) {
      this.#integer(base - this.#base)
      this.#entry = index
      this.#base = base
      this.#end = BATCH_HEADER_BYTES
    }
    this.#integer(start - this.#end)
    this.#integer(end - start)
    this.#end = end
    this.#sum = crc32c(bytes, this.#sum, start, end)
  }

  finish(key: Buffer): Buffer {
    const value = Buffer.allocUnsafe(this.#at)
    copyBytes(value, 0, this.#bytes, 0, this.#at)
    if (value[4] === KIND.pieces) setUint32(value, this.#sumAt, this.#sum)
    setUint32(value, 0, crc32c(value, keySum(key), 4))
    return value
  }

  #begin(kind: number, recordCount: number, recordBytes: number, firstEntry: number): void {
    this.#bytes[4] = kind
    this.#at = HEAD_BYTES
    this.#integer(recordCount)
    this.#integer(recordBytes)
    this.#integer(firstEntry)
    this.#entry = firstEntry
  }

  #ensureCapacity(): void {
    if (this.#at + HEADROOM_BYTES > this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes], 2 * this.#bytes.length)
  }

  #integer(value: number): void {
    this.#at = writeVarint(this.#bytes, value, this.#at)
  }
}

const malformed = (reason: string): PlatformError => corruptLog(`a reference ${reason}`)

/** Throws dataDamaged, and dataVersion for a kind that this version does not know. */
export function decodeReference(key: Buffer, value: Buffer): Reference {
  const base = runBaseOf(key)
  if (value.length < HEAD_BYTES || crc32c(value, keySum(key), 4) !== value.readUInt32BE(0))
    throw corruptLog(`a reference of chunk ${base} does not match its checksum`)
  const kind = value[4]
  if (kind === KIND.inline) return decodeInline(base, value)
  if (kind !== KIND.whole && kind !== KIND.pieces)
    throw new PlatformError(ERROR_CODES.dataVersion, `engine log: a reference of kind ${kind}, which this version does not know`)
  const reader = new ByteReader(value, malformed, HEAD_BYTES)
  const recordCount = reader.varint()
  const recordBytes = reader.varint()
  const first = reader.varint()
  const entries = [first]
  if (kind === KIND.pieces) return { base, recordCount, recordBytes, entries, pieces: decodePieces(reader, base, entries) }
  for (let entry = first; reader.remaining > 0; entries.push(entry)) entry += reader.varint()
  return { base, recordCount, recordBytes, entries, pieces: undefined }
}

/** Adds the entries after the first to `entries`. */
function decodePieces(reader: ByteReader, chunkBase: Position, entries: number[]): Pieces {
  const appendTimeMs = reader.varint()
  const term = reader.varint()
  const sum = reader.uint32()
  const list: Piece[] = []
  let index = entries[0] as number
  let base = chunkBase
  let end = 0
  while (reader.remaining > 0) {
    const distance = reader.varint()
    if (distance > 0 || list.length === 0) {
      index += distance
      base += reader.varint()
      end = BATCH_HEADER_BYTES
      if (distance > 0) entries.push(index)
    }
    const offset = end + reader.varint()
    const length = reader.varint()
    list.push({ index, base, offset, length })
    end = offset + length
  }
  return { appendTimeMs, term, sum, list }
}
