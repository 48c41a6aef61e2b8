// SPDX-License-Identifier: Apache-2.0
// Verifies the frame at a segment offset, and classifies a bad one as a possible torn write or certain corruption.
import { crc32c } from '#base/binary/crc32c'
import type { DiskFile } from '#base/port/disk'
import {
  decodeFrameHeader,
  decodeSegmentHeader,
  entryKindOf,
  FRAME,
  FRAME_AT,
  FRAME_HEADER_BYTES,
  FRAME_MAGIC,
  type FrameHeader,
  type LogPosition,
  RECORD_AT,
  RECORD_BYTES,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
} from '../frame.ts'
import { flippedByte, isSingleBitFlip } from './bit-flip.ts'

const WINDOW_BYTES = 1024 * 1024
/** The unit that a disk writes atomically. */
const SECTOR_BYTES = 512
const MAGIC_BYTES = Buffer.from([FRAME_MAGIC >>> 24, (FRAME_MAGIC >>> 16) & 0xff, (FRAME_MAGIC >>> 8) & 0xff, FRAME_MAGIC & 0xff])

/** Reads a file from front to back in large pieces. */
export class ReadWindow {
  readonly size: number
  readonly #file: DiskFile
  #offset = 0
  #bytes: Buffer = Buffer.alloc(0)

  constructor(file: DiskFile, size: number) {
    this.#file = file
    this.size = size
  }

  /** `length` bytes at `offset`, fewer only at the end of the file. The caller bounds `length`. */
  async bytes(offset: number, length: number): Promise<Buffer> {
    const end = Math.min(offset + length, this.size)
    if (offset < this.#offset || end > this.#offset + this.#bytes.length) {
      this.#bytes = await this.#file.read(offset, Math.min(Math.max(length, WINDOW_BYTES), this.size - offset))
      this.#offset = offset
    }
    return this.#bytes.subarray(offset - this.#offset, end - this.#offset)
  }

  /** The bytes from `offset` on that need no read. */
  buffered(offset: number): Buffer {
    return this.#bytes.subarray(offset < this.#offset ? this.#bytes.length : offset - this.#offset)
  }
}

/** A failed verification. */
export interface Flaw {
  /** A torn write could explain it. Otherwise it is certainly corruption. */
  readonly torn: boolean
  readonly text: string
  /** Offset from which frames that were written later could be found. */
  readonly searchFrom: number
  /** The frame, if only entry data is corrupt, so that indexes and terms are still known. */
  readonly frame?: Frame
}

export interface Frame {
  readonly header: FrameHeader
  /** The input of `GroupTable.apply`. */
  readonly head: Buffer
}

/** The segment base and checksum chain that a frame must match. */
export interface Expected {
  readonly base: LogPosition
  /** Undefined where the frame before is not known. */
  readonly previous: number | undefined
}

const torn = (text: string, searchFrom: number): Flaw => ({ torn: true, text, searchFrom })
const corrupt = (text: string): Flaw => ({ torn: false, text, searchFrom: 0 })

export const isFlaw = <T extends object>(result: T | Flaw): result is Flaw => 'torn' in result

/** Decodes a segment header. The caller checks that it belongs to this file. */
export async function inspectSegmentHeader(window: ReadWindow): Promise<SegmentHeader | Flaw> {
  const bytes = await window.bytes(0, SEGMENT_HEADER_BYTES)
  if (bytes.length < SEGMENT_HEADER_BYTES) return torn('the file ends inside its header', 0)
  const crcAt = SEGMENT_HEADER_BYTES - 4
  const crc = crc32c(bytes, 0, 0, crcAt)
  if (isSingleBitFlip(crc, bytes.readUInt32BE(crcAt), crcAt)) return corrupt('one bit of the file header is flipped')
  return decodeSegmentHeader(bytes) ?? torn('there is no file header', 0)
}

/**
 * The frame at `offset`, if the window has all of it and it is intact. A file of small messages has hundreds of thousands of frames, for which
 * the promises of `inspectFrame` would cost several times more than the checksums.
 */
export function bufferedFrame(window: ReadWindow, offset: number, expected: Expected): Frame | undefined {
  const bytes = window.buffered(offset)
  const header = decodeFrameHeader(bytes)
  if (header === undefined || header.length > bytes.length || misplacement(header, offset, expected) !== undefined) return undefined
  const table = bytes.subarray(FRAME_HEADER_BYTES, FRAME_HEADER_BYTES + header.records * RECORD_BYTES)
  const headBytes = crc32c(table) === header.tableCrc ? measureHead(header, table) : undefined
  if (typeof headBytes !== 'number') return undefined
  for (let at = 0, dataAt = FRAME_HEADER_BYTES + table.length; at < table.length; at += RECORD_BYTES) {
    const dataEnd = dataAt + table.readUInt32BE(at + RECORD_AT.length)
    if (crc32c(bytes, 0, dataAt, dataEnd) !== table.readUInt32BE(at + RECORD_AT.crc)) return undefined
    dataAt = dataEnd
  }
  return { header, head: bytes.subarray(0, headBytes) }
}

/** The frame at `offset`, verified to its last byte. */
export async function inspectFrame(window: ReadWindow, offset: number, expected: Expected): Promise<Frame | Flaw> {
  const header = await inspectHeader(window, offset, expected)
  if (isFlaw(header)) return header
  const end = offset + header.length
  if (end > window.size) return torn(`the file ends inside a frame of ${header.length} bytes`, window.size)
  const tableBytes = header.records * RECORD_BYTES
  const table = await window.bytes(offset + FRAME_HEADER_BYTES, tableBytes)
  const crc = crc32c(table)
  if (crc !== header.tableCrc) {
    const flippedAt = flippedByte(crc, header.tableCrc, tableBytes)
    return flippedAt === undefined || (await mayBeLost(window, offset + FRAME_HEADER_BYTES + flippedAt, offset, end))
      ? torn('the record table does not match its checksum', end)
      : corrupt('one bit of the record table is flipped')
  }
  const headBytes = measureHead(header, table)
  if (typeof headBytes === 'string') return corrupt(headBytes)
  // Copied, because the window advances while the data is checksummed.
  const head = Buffer.from(await window.bytes(offset, headBytes))
  return (await inspectData(window, offset, header, head)) ?? { header, head }
}

async function inspectHeader(window: ReadWindow, offset: number, expected: Expected): Promise<FrameHeader | Flaw> {
  const bytes = await window.bytes(offset, FRAME_HEADER_BYTES)
  if (bytes.length < FRAME_HEADER_BYTES) return torn('the file ends inside a frame header', window.size)
  const header = decodeFrameHeader(bytes)
  if (header === undefined) {
    const crc = crc32c(bytes, 0, 0, FRAME_AT.crc)
    const flipped = isSingleBitFlip(crc, bytes.readUInt32BE(FRAME_AT.crc), FRAME_AT.crc)
    return flipped ? corrupt('one bit of the frame header is flipped') : torn('there is no frame header', offset + 1)
  }
  return misplacement(header, offset, expected) ?? header
}

/** Why an intact header cannot be that of the frame at `offset`, if so. */
function misplacement(header: FrameHeader, offset: number, { base, previous = header.previous }: Expected): Flaw | undefined {
  if (header.position !== base + offset) return corrupt(`a frame of position ${header.position} is where ${base + offset} belongs`)
  if (header.previous !== previous) return corrupt('the frame does not follow on the frame before it')
  const kindKnown = header.kind === FRAME.batch || header.kind === FRAME.mark || header.kind === FRAME.opening
  if (!kindKnown || (header.kind === FRAME.opening) !== (offset === SEGMENT_HEADER_BYTES))
    return corrupt(`a frame of kind ${header.kind} cannot be here`)
  if (!(header.durable <= header.position) || header.length < FRAME_HEADER_BYTES + header.records * RECORD_BYTES)
    return corrupt('the frame header contradicts itself')
  return undefined
}

/** The size of the header, table and non-entry data, or a description of a format violation. */
function measureHead(header: FrameHeader, table: Buffer): number | string {
  let end = FRAME_HEADER_BYTES + table.length
  let headEnd = end
  for (let at = 0; at < table.length; at += RECORD_BYTES) {
    const isEntry = entryKindOf(table.readUInt8(at + RECORD_AT.kind)) !== undefined
    if (!isEntry && headEnd !== end) return 'the records are out of order'
    end += table.readUInt32BE(at + RECORD_AT.length)
    if (!isEntry) headEnd = end
  }
  return end === header.length ? headEnd : 'the records are not as long as their frame'
}

async function inspectData(window: ReadWindow, offset: number, header: FrameHeader, head: Buffer): Promise<Flaw | undefined> {
  const tableEnd = FRAME_HEADER_BYTES + header.records * RECORD_BYTES
  let dataAt = offset + tableEnd
  const end = offset + header.length
  let bad = 0
  let areEntries = true
  let flippedAt: number | undefined
  for (let at = FRAME_HEADER_BYTES; at < tableEnd; at += RECORD_BYTES) {
    const length = head.readUInt32BE(at + RECORD_AT.length)
    const crc = await checksum(window, dataAt, length)
    const stored = head.readUInt32BE(at + RECORD_AT.crc)
    if (crc !== stored) {
      bad++
      areEntries &&= entryKindOf(head.readUInt8(at + RECORD_AT.kind)) !== undefined
      const byte = flippedByte(crc, stored, length)
      flippedAt = bad === 1 && byte !== undefined ? dataAt + byte : undefined
    }
    dataAt += length
  }
  if (bad === 0) return undefined
  const isTorn = flippedAt === undefined || (await mayBeLost(window, flippedAt, offset, end))
  const flaw = isTorn
    ? torn(`${bad} of ${header.records} records do not match their checksum`, dataAt)
    : corrupt('one bit of a record is flipped')
  return areEntries ? { ...flaw, frame: { header, head } } : flaw
}

/** Whether the byte at `at` of the frame [from, to) may never have been written: it is zero, and so is its sector from there on, or up to there. */
async function mayBeLost(window: ReadWindow, at: number, from: number, to: number): Promise<boolean> {
  const start = Math.max(from, at - (at % SECTOR_BYTES))
  const bytes = await window.bytes(start, Math.min(to, at - (at % SECTOR_BYTES) + SECTOR_BYTES) - start)
  const isZero = (byte: number): boolean => byte === 0
  return bytes.subarray(at - start).every(isZero) || bytes.subarray(0, at - start + 1).every(isZero)
}

async function checksum(window: ReadWindow, start: number, length: number): Promise<number> {
  let crc = 0
  for (let at = start; at < start + length; ) {
    const bytes = await window.bytes(at, Math.min(WINDOW_BYTES, start + length - at))
    if (bytes.length === 0) break
    crc = crc32c(bytes, crc)
    at += bytes.length
  }
  return crc
}

/**
 * Searches from `from` for a frame written after `position` was durable, which proves that the bad bytes there had been synced. A
 * valid header is enough, even of a torn frame. Returns its offset, or -1.
 */
export async function findWitness(window: ReadWindow, from: number, base: LogPosition, position: LogPosition): Promise<number> {
  for (let at = from; at + FRAME_HEADER_BYTES <= window.size; ) {
    const bytes = await window.bytes(at, WINDOW_BYTES)
    for (let found = bytes.indexOf(MAGIC_BYTES); found !== -1; found = bytes.indexOf(MAGIC_BYTES, found + 1)) {
      const header = decodeFrameHeader(bytes.subarray(found, found + FRAME_HEADER_BYTES))
      if (header !== undefined && header.position === base + at + found && header.durable > position) return at + found
    }
    // A header may straddle two windows.
    at += Math.max(1, bytes.length - FRAME_HEADER_BYTES + 1)
  }
  return -1
}
