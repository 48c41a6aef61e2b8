// SPDX-License-Identifier: Apache-2.0
// Checks the blocks of RocksDB's tables against their checksums before a store is used.
//
// The binding's iterators use `verify_checksums = false`. Value checksums (rocksdb-value.ts) cannot catch a corrupt key that falls out
// of the scanned range, along with up to fifteen keys that share its prefix. A compaction of such a block would also fail forever and
// stall writes. So blocks are verified once at startup.
//
//   table  := block* , with the index among the last, then the footer
//   block  := contents | compression u8 (0 none, 1 snappy) | masked CRC-32C of both u32 LE; a handle counts the contents only
//   footer := checksum type u8 (1 CRC-32C) | metaindex handle | index handle | zeros, 41 bytes up to here | version u32 LE | magic u64 LE
//   index  := (0 | key length | key | handle)* | restarts; before version 4 the length of the handle is before the key. All numbers are varints.

import { type FileHandle, open, readdir, stat } from 'node:fs/promises'
import * as path from 'node:path'
import { runSync } from '#base/async/slicer'
import { ByteReader } from '#base/binary/byte-reader'
import { crc32c } from '#base/binary/crc32c'
import { Output } from '#base/compression/output'
import { decodeSnappyBlock } from '#base/compression/snappy-block'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { storeCorrupt } from './rocksdb-error.ts'

/** Startup budget, newest tables first: about 3 s on a fast disk. Compactions verify the rest. */
const CHECKED_BYTES_MAX = 1024 * 1024 * 1024
const READ_BYTES = 1024 * 1024
const FOOTER_BYTES = 53
const HANDLES_AT = 1
const VERSION_AT = 41
const MAGIC_AT = 45
const MAGIC = 0x88e241b785f4cff7n
const CHECKSUM_CRC32C = 1
const TRAILER_BYTES = 5
const SNAPPY = 1
/** From this version on, index entries have no length of their value. */
const VERSION_BARE_HANDLES = 4

interface BlockHandle {
  readonly offset: number
  readonly size: number
}

/** Names of the tables in a directory, newest first. */
export async function listTables(directory: string): Promise<readonly string[]> {
  const names = await readdir(directory).catch((): readonly string[] => [])
  return names
    .filter((name) => name.endsWith('.sst'))
    .sort()
    .reverse()
}

/** `names` was listed before the store opened. Tables that RocksDB has since removed are skipped. Rejects with dataDamaged. */
export async function checkTables(directory: string, names: readonly string[]): Promise<void> {
  let checkedBytes = 0
  for (const name of names) {
    const size = await stat(path.join(directory, name)).then(
      (found) => found.size,
      () => undefined,
    )
    if (size === undefined) continue
    checkedBytes += size
    if (checkedBytes > CHECKED_BYTES_MAX) return
    await checkTable(directory, name, size)
  }
}

async function checkTable(directory: string, name: string, size: number): Promise<void> {
  const file = await open(path.join(directory, name), 'r').catch(() => undefined)
  if (file === undefined) return
  try {
    const found = await findCorruption(file, size)
    if (found !== undefined) throw storeCorrupt(directory, `${name}: ${found}`)
  } finally {
    await file.close()
  }
}

/** Describes the corruption, if any. Tables in an unknown format pass. */
async function findCorruption(file: FileHandle, size: number): Promise<string | undefined> {
  if (size < FOOTER_BYTES) return 'the file is too short for a table'
  const footer = await readAt(file, size - FOOTER_BYTES, FOOTER_BYTES)
  if (footer === undefined || footer.readBigUInt64LE(MAGIC_AT) !== MAGIC) return 'the footer is corrupt'
  if (footer[0] !== CHECKSUM_CRC32C) return undefined
  const handle = tryParse(footer.subarray(HANDLES_AT, VERSION_AT), (reader) => {
    readHandle(reader) // The metaindex.
    return readHandle(reader)
  })
  if (handle === undefined || !fits(handle, size)) return 'the footer is corrupt'
  const block = await readAt(file, handle.offset, handle.size + TRAILER_BYTES)
  if (block === undefined || !hasValidChecksum(block, 0, handle.size))
    return `the index at byte ${handle.offset} does not match its checksum`
  const index = contentsOf(block, handle.size)
  const handles = index && handlesIn(index, footer.readUInt32LE(VERSION_AT) >= VERSION_BARE_HANDLES)
  return handles && (await findCorruptBlock(file, size, handles))
}

async function findCorruptBlock(file: FileHandle, size: number, handles: readonly BlockHandle[]): Promise<string | undefined> {
  for (let at = 0; at < handles.length; ) {
    const start = handles[at]!.offset
    let end = start
    let next = at
    for (; next < handles.length && (next === at || end - start < READ_BYTES); next++) {
      const handle = handles[next]!
      if (!fits(handle, size) || handle.offset < end) return `the index names a block at byte ${handle.offset} that cannot be there`
      end = handle.offset + handle.size + TRAILER_BYTES
    }
    const bytes = await readAt(file, start, end - start)
    for (; at < next; at++) {
      const { offset, size: length } = handles[at]!
      if (bytes === undefined || !hasValidChecksum(bytes, offset - start, length))
        return `the block at byte ${offset} does not match its checksum`
    }
  }
  return undefined
}

const fits = ({ offset, size: length }: BlockHandle, size: number): boolean => offset + length + TRAILER_BYTES <= size - FOOTER_BYTES

async function readAt(file: FileHandle, offset: number, length: number): Promise<Buffer | undefined> {
  const { bytesRead, buffer } = await file.read(Buffer.allocUnsafe(length), 0, length, offset)
  return bytesRead === length ? buffer : undefined
}

function hasValidChecksum(bytes: Buffer, start: number, length: number): boolean {
  const crc = crc32c(bytes, 0, start, start + length + 1)
  const masked = (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0
  return bytes.readUInt32LE(start + length + 1) === masked
}

/** Undefined for an unknown compression type. */
function contentsOf(block: Buffer, size: number): Buffer | undefined {
  if (block[size] === 0) return block.subarray(0, size)
  return block[size] === SNAPPY ? decompress(block.subarray(0, size)) : undefined
}

/** The data block handles in file order; undefined for an unknown index layout. */
function handlesIn(index: Buffer, bare: boolean): readonly BlockHandle[] | undefined {
  const end = index.length - 4 - 4 * index.readUInt32LE(index.length - 4)
  return tryParse(index.subarray(0, Math.max(0, end)), (reader) => {
    const handles: BlockHandle[] = []
    while (reader.remaining > 0) {
      const sharedKeyBytes = reader.varint()
      if (sharedKeyBytes !== 0) return undefined
      const keyBytes = reader.varint()
      if (!bare) reader.varint()
      reader.skip(keyBytes)
      handles.push(readHandle(reader))
    }
    return handles
  })
}

const readHandle = (reader: ByteReader): BlockHandle => ({ offset: reader.varint(), size: reader.varint() })

/** Undefined unless the input is valid Snappy. The input has passed its checksum, so its declared size can be trusted. */
function decompress(input: Buffer): Buffer | undefined {
  return tryParse(input, (reader) => {
    const size = reader.varint()
    const output = new Output(size, size)
    runSync(decodeSnappyBlock(input, 0, input.length, output))
    return output.finish()
  })
}

/** Undefined when the bytes are malformed. */
function tryParse<T>(bytes: Buffer, parse: (reader: ByteReader) => T): T | undefined {
  try {
    return parse(new ByteReader(bytes, (reason) => new PlatformError(ERROR_CODES.dataDamaged, `a table block ${reason}`)))
  } catch (error) {
    if (isPlatformError(error)) return undefined
    throw error
  }
}
