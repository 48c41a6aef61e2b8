// SPDX-License-Identifier: Apache-2.0
// Decompresses Zstandard frames (RFC 8878) without dictionaries.
// All output stays in memory, so the size of the window does not matter. Why this is no package: D-833.
//
//   frame := magic u32 | descriptor u8 | [window u8] | [dictionary] | [content size] | block+ | [checksum u32]
//   block := u24 (is last: 1 bit, kind: 2 bits, size) | bytes as they are, or one byte to repeat, or literals and sequences

import type { Sliced } from '#base/async/slicer'
import { type Output, requireBytes, SLICE_BYTES, undecodable } from '#base/compression/output'
import { xxh64Low } from './xxhash.ts'
import { BackwardBits } from './zstd-bits.ts'
import { type FseLimits, FseTable, readFseTable, tableOfOne } from './zstd-fse.ts'
import { BLOCK_BYTES_MAX, type HuffmanTable, readLiterals } from './zstd-literals.ts'

const MAGIC = 0xfd2fb528
/** The low four bits may have any value. */
const SKIPPABLE_MAGIC = 0x184d2a50
const BLOCK = { raw: 0, repeated: 1, compressed: 2 } as const
const MODE = { predefined: 0, oneSymbol: 1, described: 2, asBefore: 3 } as const
/** Bounds CPU time: a tiny block can define four tables. Real encoders emit far fewer blocks. */
const COMPRESSED_BLOCKS_MAX = 8192
const SHORT_FRAME_BLOCKS_MAX = 64
/** 128 MiB: the reference library refuses larger windows by default. */
const WINDOW_DESCRIPTOR_MAX = 17 << 3

/** One of the three values of a sequence: its symbol stands for a base and a number of bits that add to it. */
interface Alphabet extends FseLimits {
  readonly predefined: FseTable
  readonly bits: readonly number[]
  readonly bases: readonly number[]
}

const times = (count: number, value: number): number[] => new Array<number>(count).fill(value)

/** Each symbol's range starts where the previous one ends. */
function alphabet(accuracyMax: number, predefined: FseTable, firstValue: number, bits: readonly number[]): Alphabet {
  const bases = bits.map((_, symbol) => bits.slice(0, symbol).reduce((base, count) => base + 2 ** count, firstValue))
  return { accuracyMax, symbolMax: bits.length - 1, predefined, bits, bases }
}

const LITERAL_LENGTHS = alphabet(
  9,
  new FseTable(6, [4, 3, ...times(11, 2), ...times(3, 1), ...times(9, 2), 3, 2, ...times(5, 1), ...times(4, -1)]),
  0,
  [...times(16, 0), 1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16],
)
const MATCH_LENGTHS = alphabet(9, new FseTable(6, [1, 4, 3, ...times(6, 2), ...times(37, 1), ...times(7, -1)]), 3, [
  ...times(32, 0),
  1,
  1,
  1,
  1,
  2,
  2,
  3,
  3,
  4,
  4,
  5,
  7,
  8,
  9,
  10,
  11,
  12,
  13,
  14,
  15,
  16,
])
const OFFSETS = alphabet(
  8,
  new FseTable(5, [...times(6, 1), 2, 2, 2, ...times(15, 1), ...times(5, -1)]),
  1,
  Array.from({ length: 32 }, (_, symbol) => symbol),
)

/** Throws invalid and tooLarge. */
export function decodeZstd(input: Buffer, output: Output): Sliced<void> {
  return new ZstdDecoder(input, output).decode()
}

/** Whether the input is exactly one complete frame of few blocks. Node.js ignores both a missing end and anything after the first frame. */
export function isOneShortFrame(input: Buffer): boolean {
  if (input.length < 5 || input.length > SLICE_BYTES || input.readUInt32LE(0) !== MAGIC) return false
  const descriptor = input[4] as number
  let at = 5 + Number(!isOneSegment(descriptor)) + dictionaryBytesOf(descriptor) + sizeBytesOf(descriptor)
  for (let blocks = 0; blocks < SHORT_FRAME_BLOCKS_MAX && at + 3 <= input.length; blocks++) {
    const header = input.readUIntLE(at, 3)
    const [kind, size] = [(header >>> 1) & 3, header >>> 3]
    // The format has no empty compressed block, but the reference library skips one.
    if (kind === BLOCK.compressed && size === 0) return false
    at += 3 + (kind === BLOCK.repeated ? 1 : size)
    if (header & 1) return at + (hasChecksum(descriptor) ? 4 : 0) === input.length
  }
  return false
}

const isOneSegment = (descriptor: number): boolean => (descriptor & 0x20) !== 0
const hasChecksum = (descriptor: number): boolean => (descriptor & 0x04) !== 0
const dictionaryBytesOf = (descriptor: number): number => (1 << (descriptor & 3)) >>> 1
const sizeBytesOf = (descriptor: number): number => (descriptor >>> 6 === 0 ? Number(isOneSegment(descriptor)) : 1 << (descriptor >>> 6))

class ZstdDecoder {
  readonly #input: Buffer
  readonly #output: Output
  #at = 0
  #blocksLeft = COMPRESSED_BLOCKS_MAX
  // State carried between the blocks of a frame.
  #code: HuffmanTable | undefined
  readonly #tables = new Map<Alphabet, FseTable>()
  #recent: [number, number, number] = [1, 4, 8]

  constructor(input: Buffer, output: Output) {
    this.#input = input
    this.#output = output
  }

  *decode(): Sliced<void> {
    const output = this.#output
    do {
      output.beginBlock(true)
      if (output.isPauseDue) yield output.pause()
      const magic = this.#number(4)
      if (magic === MAGIC) yield* this.#frame()
      else if (magic - (magic % 16) === SKIPPABLE_MAGIC) this.#take(this.#number(4))
      else throw undecodable('no Zstandard frame begins here')
    } while (this.#at < this.#input.length)
  }

  /** Returns the content size, if the frame declares one. */
  #frameHeader(descriptor: number): number | undefined {
    const window = isOneSegment(descriptor) ? 0 : this.#number(1)
    if (this.#output.isStrict && (descriptor & 0x08 || window > WINDOW_DESCRIPTOR_MAX))
      throw undecodable('a Zstandard frame sets a reserved bit or needs a window above 128 MiB')
    const dictionaryBytes = dictionaryBytesOf(descriptor)
    if (dictionaryBytes > 0 && this.#number(dictionaryBytes) !== 0) throw undecodable('a Zstandard frame needs a dictionary')
    const sizeBytes = sizeBytesOf(descriptor)
    if (sizeBytes === 8) return this.#number(4) + this.#number(4) * 2 ** 32
    return sizeBytes === 0 ? undefined : this.#number(sizeBytes) + (sizeBytes === 2 ? 256 : 0)
  }

  *#frame(): Sliced<void> {
    const output = this.#output
    const contentStart = output.size
    const descriptor = this.#number(1)
    const declaredSize = this.#frameHeader(descriptor)
    this.#code = undefined
    this.#tables.clear()
    this.#recent = [1, 4, 8]
    for (let isLast = false; !isLast; ) {
      output.beginBlock(false)
      if (output.isPauseDue) yield output.pause()
      const header = this.#number(3)
      const kind = (header >>> 1) & 3
      const size = header >>> 3
      isLast = (header & 1) === 1
      if (size > BLOCK_BYTES_MAX) throw undecodable('a Zstandard block is too large')
      if (kind === BLOCK.raw) this.#output.literal(this.#input, this.#take(size), size)
      else if (kind === BLOCK.repeated) this.#output.fill(this.#number(1), size)
      else if (kind === BLOCK.compressed) this.#compressedBlock(this.#at + size)
      else throw undecodable('a Zstandard block is of an unknown kind')
    }
    const checksum = hasChecksum(descriptor) ? this.#number(4) : undefined
    if (!output.isStrict) return
    const content = output.finish().subarray(contentStart)
    if (content.length !== (declaredSize ?? content.length)) throw undecodable('a Zstandard frame does not have its declared size')
    if (checksum !== undefined && checksum !== (yield* xxh64Low(content))) throw undecodable('a Zstandard checksum does not match')
  }

  #compressedBlock(end: number): void {
    requireBytes(end, 0, this.#input.length)
    if (--this.#blocksLeft < 0) throw undecodable(`it has more than ${COMPRESSED_BLOCKS_MAX} Zstandard blocks`)
    const literals = readLiterals(this.#input, this.#at, end, this.#code)
    this.#code = literals.table
    this.#at = literals.end
    const first = this.#number(1)
    const count = first < 128 ? first : first < 255 ? ((first - 128) << 8) + this.#number(1) : this.#number(2) + 0x7f00
    const used = count === 0 ? 0 : this.#sequences(count, literals.bytes, end)
    this.#output.literal(literals.bytes, used, literals.bytes.length - used)
    this.#at = end
  }

  /** Executes `count` sequences. Returns the number of literals consumed. */
  #sequences(count: number, literals: Buffer, end: number): number {
    const modes = this.#number(1)
    const literalTable = this.#table(LITERAL_LENGTHS, modes >>> 6, end)
    const offsetTable = this.#table(OFFSETS, (modes >>> 4) & 3, end)
    const matchTable = this.#table(MATCH_LENGTHS, (modes >>> 2) & 3, end)
    const stream = new BackwardBits(this.#input, this.#at, end)
    let literalState = stream.read(literalTable.accuracy)
    let offsetState = stream.read(offsetTable.accuracy)
    let matchState = stream.read(matchTable.accuracy)
    let used = 0
    let blockBytes = literals.length
    for (let left = count; left > 0; left--) {
      const offset = readValue(OFFSETS, offsetTable.symbolOf(offsetState), stream)
      const matchLength = readValue(MATCH_LENGTHS, matchTable.symbolOf(matchState), stream)
      const literalLength = readValue(LITERAL_LENGTHS, literalTable.symbolOf(literalState), stream)
      blockBytes += matchLength
      if (blockBytes > BLOCK_BYTES_MAX) throw undecodable('a Zstandard block is too large')
      requireBytes(used, literalLength, literals.length)
      this.#output.literal(literals, used, literalLength)
      used += literalLength
      this.#output.repeat(this.#distance(offset, literalLength), matchLength)
      if (left === 1) break
      literalState = literalTable.next(literalState, stream)
      matchState = matchTable.next(matchState, stream)
      offsetState = offsetTable.next(offsetState, stream)
    }
    if (stream.left !== 0) throw undecodable('the sequences of a Zstandard block do not end with their stream')
    return used
  }

  /** Offsets up to 3 choose among the recent distances; after no literals, the choice is one further (section 3.1.1.5). */
  #distance(offset: number, literalLength: number): number {
    const recent = this.#recent
    const choice = offset > 3 ? -1 : literalLength === 0 ? offset : offset - 1
    if (choice === 0) return recent[0]
    const distance = choice < 0 ? offset - 3 : choice === 3 ? recent[0] - 1 : (recent[choice] as number)
    if (choice !== 1) recent[2] = recent[1]
    recent[1] = recent[0]
    recent[0] = distance
    return distance
  }

  #table(alphabet: Alphabet, mode: number, end: number): FseTable {
    let table = mode === MODE.asBefore ? this.#tables.get(alphabet) : alphabet.predefined
    if (mode === MODE.oneSymbol) {
      const symbol = this.#number(1)
      table = symbol <= alphabet.symbolMax ? tableOfOne(symbol) : undefined
    } else if (mode === MODE.described) {
      const read = readFseTable(this.#input, this.#at, end, alphabet)
      table = read.table
      this.#at = read.end
    }
    if (table === undefined) throw undecodable('a Zstandard block refers to a missing table')
    this.#tables.set(alphabet, table)
    return table
  }

  /** The next bytes, little-endian. */
  #number(length: number): number {
    return this.#input.readUIntLE(this.#take(length), length)
  }

  #take(length: number): number {
    requireBytes(this.#at, length, this.#input.length)
    this.#at += length
    return this.#at - length
  }
}

const readValue = ({ bases, bits }: Alphabet, symbol: number, stream: BackwardBits): number =>
  (bases[symbol] as number) + stream.read(bits[symbol] as number)
