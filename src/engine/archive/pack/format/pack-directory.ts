// SPDX-License-Identifier: Apache-2.0
// The format of a pack, and the directory at its end (D-930). The topics are sorted and cut into columns, the positions are cut into bands, and a cell has the records of one column
// in one band. A reader of few topics gets one column, which is one range of the object. A reader of many merges the cells of one band after the other.
//
//   pack      := column* times* places* head directory              `times` and `places`: one of each for each band
//   column    := names cell*                                        one cell for each band; most may be empty
//   names     := (shared n | rest bytes)*                           UTF-8, ascending by UTF-16 code units; a name begins with `shared` bytes of the one before it
//   cell      := (time z | record)*                                 ascending by position; `time`: append time minus `time` of the band
//   record    := as in a batch; `topic` counts the names of the column, `position delta` counts from the position of the first band
//   times     := (position z | time z)*                             a mark for each tenth of a second: its first position and its newest append time
//   places    := (position z | column z)*                           a mark wherever a record is in another column than the record before it
//   head      := JSON                                               see `pack-head.ts`
//   directory := band count n | (position n | time n | newest time n)* | column count n | (first bound | last bound)*
//                probes n | Bloom filter bytes | (length n [crc32c u32])* | trailer
//   bound     := text                                               a JSON string: the first BOUND_LENGTH_MAX code units of a topic
//   trailer   := directory length u32 | version u32 | magic u32 | crc32c u32
//
// `n` is a varint, `z` one in zigzag form, `bytes` and `text` (UTF-8) follow their length, u32 is big-endian. Marks count from the mark before them, the first from 0.
// Names, cells, times, places and the head are *pieces*. They follow each other without gaps, and the directory lists the length of each and, unless it is empty, its CRC.
// The CRC in the trailer covers the rest of the directory. Later versions keep the trailer.
import { assert, must } from '#base/assert'
import { ByteReader } from '#base/binary/byte-reader'
import { ByteWriter } from '#base/binary/byte-writer'
import { crc32c } from '#base/binary/crc32c'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import type { ByteRange } from '#contract/client/pack-store'
import { TopicBloom } from './topic-bloom.ts'

export interface Band {
  /** Position of the first record. A band ends where the next one starts. */
  readonly position: Position
  /** Append time of its first record. */
  readonly timeMs: number
  readonly newestMs: number
}

/** A column's first and last topic, truncated by `boundOf`. */
export interface ColumnBounds {
  readonly first: string
  readonly last: string
}

export interface Piece extends ByteRange {
  /** Pieces are numbered in the order in which they lie in the pack. */
  readonly index: number
  readonly crc: number
}

export interface DirectoryContent {
  readonly bands: readonly Band[]
  readonly columns: readonly ColumnBounds[]
  readonly bloom: TopicBloom
  /** Offset of each piece, followed by the end offset. */
  readonly offsets: Float64Array
  readonly crcs: Uint32Array
}

const MAGIC = 0x524d5150 // 'RMQP'
const VERSION = 1
const OBJECT_BYTES = 128
export const TRAILER_BYTES = 16
export const CRC_BYTES = 4
export const BOUND_LENGTH_MAX = 256

export const boundOf = (topic: string): string => topic.slice(0, BOUND_LENGTH_MAX)

export const corruptPack = (name: string, what: string): PlatformError =>
  new PlatformError(ERROR_CODES.dataDamaged, `the pack ${name} is corrupt: ${what}`, { detail: { object: name } })

/** Maps columns and bands to piece indexes. */
export class PieceNumbers {
  readonly #columnCount: number
  readonly #bandCount: number

  constructor({ columns, bands }: Pick<DirectoryContent, 'columns' | 'bands'>) {
    this.#columnCount = columns.length
    this.#bandCount = bands.length
  }

  names(column: number): number {
    return column * (1 + this.#bandCount)
  }

  cell(column: number, band: number): number {
    return this.names(column) + 1 + band
  }

  times(band: number): number {
    return this.names(this.#columnCount) + band
  }

  places(band: number): number {
    return this.times(this.#bandCount) + band
  }

  /** The last piece. */
  get head(): number {
    return this.places(this.#bandCount)
  }
}

export class PackDirectory {
  readonly bands: readonly Band[]
  readonly columns: readonly ColumnBounds[]
  readonly bloom: TopicBloom
  readonly numbers: PieceNumbers
  readonly #offsets: Float64Array
  readonly #crcs: Uint32Array

  constructor(content: DirectoryContent) {
    this.bands = content.bands
    this.columns = content.columns
    this.bloom = content.bloom
    this.numbers = new PieceNumbers(content)
    this.#offsets = content.offsets
    this.#crcs = content.crcs
  }

  /** The origin of the records' position deltas. */
  get base(): Position {
    return this.band(0).position
  }

  /** Approximate memory use, excluding the encoded bytes. */
  get tablesBytes(): number {
    return this.#offsets.byteLength + this.#crcs.byteLength + OBJECT_BYTES * (this.bands.length + this.columns.length + 8)
  }

  band(index: number): Band {
    return must(this.bands[index], 'the pack has the band')
  }

  /** The band that a record with the position is in; the first for a position before all records. */
  bandAt(position: Position): number {
    return Math.max(
      0,
      this.bands.findLastIndex((band) => band.position <= position),
    )
  }

  lengthOf(index: number): number {
    return (this.#offsets[index + 1] as number) - (this.#offsets[index] as number)
  }

  piece(index: number): Piece {
    return { index, offset: this.#offsets[index] as number, length: this.lengthOf(index), crc: this.#crcs[index] as number }
  }

  /** The two pieces, and those between them that are not empty. */
  piecesBetween(first: Piece, last: Piece): Piece[] {
    const pieces: Piece[] = []
    for (let index = first.index; index <= last.index; index++) if (this.lengthOf(index) > 0) pieces.push(this.piece(index))
    return pieces
  }

  encode(): Buffer {
    const out = new ByteWriter()
    out.varint(this.bands.length)
    for (const { position, timeMs, newestMs } of this.bands) for (const value of [position, timeMs, newestMs]) out.varint(value)
    out.varint(this.columns.length)
    // JSON, because a bound may end in half a character.
    for (const { first, last } of this.columns) for (const bound of [first, last]) out.varBytes(Buffer.from(JSON.stringify(bound)))
    out.varint(this.bloom.probes)
    out.varBytes(this.bloom.bits)
    for (let index = 0; index <= this.numbers.head; index++) {
      out.varint(this.lengthOf(index))
      if (this.lengthOf(index) > 0) out.uint32(this.#crcs[index] as number)
    }
    for (const value of [out.length + TRAILER_BYTES, VERSION, MAGIC]) out.uint32(value)
    out.uint32(crc32c(out.take()))
    return out.take()
  }

  /** `bytes`: the directory without its CRC, which has been checked. Throws dataVersion. */
  static decode(name: string, bytes: Buffer): PackDirectory {
    const trailerAt = bytes.length + CRC_BYTES - TRAILER_BYTES
    const version = bytes.readUInt32BE(trailerAt + 4)
    if (version !== VERSION)
      throw new PlatformError(ERROR_CODES.dataVersion, `the pack ${name} has format ${version}, which only a later version reads`)
    const from = new ByteReader(bytes, (reason) => corruptPack(name, `its directory ${reason}`))
    const bound = (): string => JSON.parse(from.utf8(from.varint()))
    const bands = from.list(from.varint(), () => ({ position: from.varint(), timeMs: from.varint(), newestMs: from.varint() }))
    const columns = from.list(from.varint(), () => ({ first: bound(), last: bound() }))
    const probes = from.varint()
    const bloom = new TopicBloom(from.varBytes(), probes)
    const crcs = new Uint32Array(new PieceNumbers({ bands, columns }).head + 1)
    const offsets = new Float64Array(crcs.length + 1)
    for (let index = 0; index < crcs.length; index++) {
      const length = from.varint()
      offsets[index + 1] = (offsets[index] as number) + length
      if (length > 0) crcs[index] = from.uint32()
    }
    assert(from.offset === trailerAt, 'the trailer follows the list of pieces')
    return new PackDirectory({ bands, columns, bloom, offsets, crcs })
  }
}

/** Parses the trailer. The result is untrusted until the directory's CRC has been verified. */
export function readTrailer(name: string, end: Buffer): { readonly directoryBytes: number; readonly directoryCrc: number } {
  const at = end.length - TRAILER_BYTES
  if (at < 0 || end.readUInt32BE(at + 8) !== MAGIC) throw corruptPack(name, 'it does not end as a pack does')
  return { directoryBytes: end.readUInt32BE(at), directoryCrc: end.readUInt32BE(at + 12) }
}
