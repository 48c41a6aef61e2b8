// SPDX-License-Identifier: Apache-2.0
// The layout of RocksDB's table files, as far as needed to locate and verify their blocks. The binding pins RocksDB 6.17.
//
//   table  := data block* | filter block | index block | properties block | metaindex block | footer
//   block  := contents | compression u8 (0 none, 1 Snappy) | masked CRC-32C of both u32 LE
//   entry  := shared key bytes | other key bytes | value bytes | key | value     contents end with restarts u32 * and their number u32
//   handle := offset | size                                                      of a block's contents
//   footer := checksum type u8 (1 CRC-32C) | metaindex handle | index handle | zeros up to byte 41 | version u32 LE | magic u64 LE
//
// Lengths and handles are varints. The metaindex maps names to handles. The index maps a separator to the handle of each data block:
// a key that is at least the block's last one, and at most the next block's first. Its entries have no "value bytes".
import { runSync } from '#base/async/slicer'
import { ByteReader } from '#base/binary/byte-reader'
import { crc32c } from '#base/binary/crc32c'
import { Output } from '#base/compression/output'
import { decodeSnappyBlock } from '#base/compression/snappy-block'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

export const FOOTER_BYTES = 53
export const TRAILER_BYTES = 5
const VERSION_AT = 41
const VERSION = 4
const MAGIC_AT = 45
const MAGIC = 0x88e241b785f4cff7n
const CHECKSUM_CRC32C = 1
const SNAPPY = 1
/** The sequence number and type that follow the user key in an internal key. */
const KEY_SUFFIX_BYTES = 8
/** The size of a block that has no entries. */
const EMPTY_BLOCK_BYTES = 8 + TRAILER_BYTES

/** The bytes [from, to) of a block, with its trailer. */
export interface BlockExtent {
  readonly from: number
  readonly to: number
}

export interface TableIndex {
  /** Where each data block begins, and then where the last one ends. */
  readonly offsets: Uint32Array
  readonly separators: readonly Buffer[]
  /** Versions of one key may lie on both sides of a separator. */
  readonly splitsKeys: boolean
  readonly filters: readonly BlockExtent[]
}

const malformed = (what: string): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, what)

/** Reads and verifies everything but the data and filter blocks. Rejects with dataDamaged. */
export async function readIndex(size: number, read: (extent: BlockExtent) => Promise<Buffer>): Promise<TableIndex> {
  const footer = await read({ from: Math.max(0, size - FOOTER_BYTES), to: size })
  const isFooter = footer.length === FOOTER_BYTES && footer.readBigUInt64LE(MAGIC_AT) === MAGIC
  if (!isFooter || footer[0] !== CHECKSUM_CRC32C || footer.readUInt32LE(VERSION_AT) !== VERSION) throw malformed('the footer is corrupt')
  const contentsOf = async (extent: BlockExtent): Promise<Buffer> => {
    if (extent.to > size - FOOTER_BYTES) throw malformed('the footer is corrupt')
    const block = await read(extent)
    if (!isIntact(block, 0, extent.to - extent.from)) throw malformed(`the index at byte ${extent.from} does not match its checksum`)
    const contents = block.subarray(0, -TRAILER_BYTES)
    return block[contents.length] === SNAPPY ? decompress(contents) : contents
  }
  const handles = readerOf(footer.subarray(1, VERSION_AT))
  const [metaindex, index] = [readHandle(handles), readHandle(handles)]
  const filters: BlockExtent[] = []
  let splitsKeys = true
  for (const [name, handle] of entriesOf(await contentsOf(metaindex))) {
    const extent = readHandle(readerOf(handle))
    if (name !== 'rocksdb.properties') filters.push(extent)
    else splitsKeys = new Map(entriesOf(await contentsOf(extent))).get('rocksdb.index.key.is.user.key')?.[0] !== 1
  }
  return { ...decodeIndex(await contentsOf(index), splitsKeys), splitsKeys, filters }
}

function decodeIndex(contents: Buffer, hasSuffixes: boolean): Pick<TableIndex, 'offsets' | 'separators'> {
  const offsets = [0]
  const separators: Buffer[] = []
  for (const reader = entryReaderOf(contents); reader.remaining > 0; ) {
    // Every entry is a restart point, so no key is abbreviated.
    reader.varint()
    const key = reader.varBytes()
    separators.push(hasSuffixes ? key.subarray(0, -KEY_SUFFIX_BYTES) : key)
    offsets.push(readHandle(reader).to)
  }
  return { offsets: Uint32Array.from(offsets), separators }
}

function* entriesOf(contents: Buffer): Generator<readonly [string, Buffer], void> {
  let key = ''
  for (const reader = entryReaderOf(contents); reader.remaining > 0; ) {
    const [sharedBytes, otherBytes, valueBytes] = [reader.varint(), reader.varint(), reader.varint()]
    key = key.slice(0, sharedBytes) + reader.utf8(otherBytes)
    yield [key, reader.bytes(valueBytes)]
  }
}

const readerOf = (bytes: Buffer): ByteReader => new ByteReader(bytes, (reason) => malformed(`the index ${reason}`))

function entryReaderOf(contents: Buffer): ByteReader {
  const restarts = contents.readUInt32LE(contents.length - 4)
  return readerOf(contents.subarray(0, restarts === 0 ? 0 : -4 - 4 * restarts))
}

function readHandle(reader: ByteReader): BlockExtent {
  const from = reader.varint()
  return { from, to: from + reader.varint() + TRAILER_BYTES }
}

/** The input has passed its checksum, so its declared size can be trusted. */
function decompress(input: Buffer): Buffer {
  const size = readerOf(input).varint()
  const output = new Output(size, size)
  runSync(decodeSnappyBlock(input, 0, input.length, output))
  return output.finish()
}

/** Whether `bytes[from, to)` is a block that matches its checksum. */
export const isIntact = (bytes: Buffer, from: number, to: number): boolean =>
  to <= bytes.length && bytes.readUInt32LE(to - 4) === maskedChecksum(bytes, from, to - 4)

/** RocksDB rotates and offsets every CRC-32C that it stores. */
export function maskedChecksum(bytes: Buffer, from: number, to: number): number {
  const crc = crc32c(bytes, 0, from, to)
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0
}

/** A valid block without entries, of this size in all. */
export function emptyBlock(bytes: number): Buffer {
  const block = Buffer.alloc(bytes)
  block.writeUInt32LE(maskedChecksum(block, 0, bytes - 4), bytes - 4)
  return block
}

/** The beginning and the end of a valid table without data. One empty block serves as both its metaindex and its index. */
export function emptyTable(): { readonly head: Buffer; readonly footer: Buffer } {
  const footer = Buffer.alloc(FOOTER_BYTES)
  const handle = [0, EMPTY_BLOCK_BYTES - TRAILER_BYTES]
  footer.set([CHECKSUM_CRC32C, ...handle, ...handle])
  footer.writeUInt32LE(VERSION, VERSION_AT)
  footer.writeBigUInt64LE(MAGIC, MAGIC_AT)
  return { head: emptyBlock(EMPTY_BLOCK_BYTES), footer }
}
