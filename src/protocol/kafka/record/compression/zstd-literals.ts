// SPDX-License-Identifier: Apache-2.0
// The literals section of a Zstandard block (RFC 8878 sections 3.1.1.3.1 and 4.2): raw, RLE or Huffman-coded.
import { requireBytes, undecodable } from '#base/compression/output'
import { BackwardBits, bitsAt, highestBit } from './zstd-bits.ts'
import { readFseTable } from './zstd-fse.ts'

export const BLOCK_BYTES_MAX = 128 * 1024
const KIND = { raw: 0, repeated: 1, coded: 2, codedAsBefore: 3 } as const
const CODE_BITS_MAX = 11
const WEIGHTS_MAX = 255
const WEIGHT_TABLE = { accuracyMax: 6, symbolMax: CODE_BITS_MAX } as const

export interface HuffmanTable {
  /** Length of the longest code. */
  readonly bits: number
  /** Indexed by the next `bits` bits: symbol << 8 | code length. */
  readonly entries: Uint16Array
}

export interface Literals {
  readonly bytes: Buffer
  /** Where the section ends in the input. */
  readonly end: number
  /** The latest code, which a later block may use again. */
  readonly table: HuffmanTable | undefined
}

/** Reads the section that begins at `start`, in a block that ends at `limit`. Throws invalid. */
export function readLiterals(input: Buffer, start: number, limit: number, earlier: HuffmanTable | undefined): Literals {
  const kind = bitsAt(input, 8 * start, 2)
  const format = bitsAt(input, 8 * start + 2, 2)
  if (kind === KIND.raw || kind === KIND.repeated) {
    const isShort = (format & 1) === 0
    const size = checkedSize(isShort ? bitsAt(input, 8 * start + 3, 5) : bitsAt(input, 8 * start + 4, format === 1 ? 12 : 20))
    const at = start + (isShort ? 1 : format === 1 ? 2 : 3)
    const end = at + (kind === KIND.raw ? size : 1)
    requireBytes(end, 0, limit)
    return { bytes: kind === KIND.raw ? input.subarray(at, end) : Buffer.alloc(size, input[at]), end, table: earlier }
  }
  const sizeBits = format < 2 ? 10 : 4 * format + 6
  const bytes = Buffer.allocUnsafe(checkedSize(bitsAt(input, 8 * start + 4, sizeBits)))
  const at = start + (4 + 2 * sizeBits) / 8
  const end = at + bitsAt(input, 8 * start + 4 + sizeBits, sizeBits)
  requireBytes(end, 0, limit)
  const { table, end: streamsAt } = kind === KIND.coded ? readTable(input, at, end) : { table: earlier, end: at }
  if (table === undefined) throw undecodable('a Zstandard block refers to a code that no earlier one has')
  if (format === 0) decodeStream(new BackwardBits(input, streamsAt, end), table, bytes)
  else decodeFourStreams(input.subarray(streamsAt, end), table, bytes)
  return { bytes, end, table }
}

function checkedSize(size: number): number {
  if (size > BLOCK_BYTES_MAX) throw undecodable('a Zstandard block has too many literals')
  return size
}

/** `streams`: the lengths of the first three, two bytes each, and then all four. */
function decodeFourStreams(streams: Buffer, table: HuffmanTable, into: Buffer): void {
  requireBytes(0, 6, streams.length)
  const share = Math.ceil(into.length / 4)
  let at = 6
  for (let index = 0; index < 4; index++) {
    const end = index < 3 ? at + streams.readUInt16LE(2 * index) : streams.length
    decodeStream(new BackwardBits(streams, at, end), table, into.subarray(index * share, (index + 1) * share))
    at = end
  }
}

function decodeStream(stream: BackwardBits, { bits, entries }: HuffmanTable, into: Buffer): void {
  for (let at = 0; at < into.length; at++) {
    const entry = entries[stream.peek(bits)] as number
    into[at] = entry >>> 8
    stream.left -= entry & 0xff
  }
  if (stream.left !== 0) throw undecodable('the literals of a Zstandard block do not end with their stream')
}

function readTable(input: Buffer, start: number, limit: number): { table: HuffmanTable; end: number } {
  const header = bitsAt(input, 8 * start, 8)
  const plainCount = header - 127
  const end = start + 1 + (plainCount > 0 ? Math.ceil(plainCount / 2) : header)
  requireBytes(end, 0, limit)
  const weights =
    plainCount > 0
      ? Array.from({ length: plainCount }, (_, index) => bitsAt(input, 8 * (start + 1) + 4 * (index ^ 1), 4))
      : decodeWeights(input, start + 1, end)
  return { table: tableOf(weights), end }
}

/** Two states take turns on one stream. When it is used up, each has one weight left. */
function decodeWeights(input: Buffer, start: number, end: number): number[] {
  const { table, end: streamAt } = readFseTable(input, start, end, WEIGHT_TABLE)
  const stream = new BackwardBits(input, streamAt, end)
  let state = stream.read(table.accuracy)
  let other = stream.read(table.accuracy)
  const weights: number[] = []
  while (weights.length + 2 <= WEIGHTS_MAX) {
    weights.push(table.symbolOf(state))
    const next = table.next(state, stream)
    if (stream.left < 0) return [...weights, table.symbolOf(other)]
    state = other
    other = next
  }
  throw undecodable('a Zstandard code has too many symbols')
}

/** A symbol of weight w takes 2^(w-1) entries. The weight of the last symbol is not written: it fills the table up to a power of two. */
function tableOf(written: readonly number[]): HuffmanTable {
  const taken = written.reduce((sum, weight) => sum + ((1 << weight) >>> 1), 0)
  const bits = highestBit(taken) + 1
  const rest = (1 << bits) - taken
  if (taken === 0 || bits > CODE_BITS_MAX || (rest & (rest - 1)) !== 0) throw undecodable('the weights of a Zstandard code do not add up')
  const weights = [...written, highestBit(rest) + 1]
  const entries = new Uint16Array(1 << bits)
  let at = 0
  for (let weight = 1; weight <= bits; weight++) {
    for (let symbol = weights.indexOf(weight); symbol >= 0; symbol = weights.indexOf(weight, symbol + 1)) {
      entries.fill((symbol << 8) | (bits + 1 - weight), at, at + (1 << (weight - 1)))
      at += 1 << (weight - 1)
    }
  }
  return { bits, entries }
}
