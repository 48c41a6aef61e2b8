// SPDX-License-Identifier: Apache-2.0
// Decompresses LZ4 frames. Integers are little-endian.
//
//   frame    := magic u32 | flags u8 | block size u8 | [content size u64] | header checksum u8 | block* | zero u32 | [checksum u32]
//   block    := length u32, whose highest bit says that it is not compressed | sequence* | [checksum u32]
//   sequence := token u8 | more literal length | literals | distance u16 | more repeated length          the last one ends after its literals

import type { Sliced } from '#base/async/slicer'
import { type Output, requireBytes, undecodable } from '#base/compression/output'
import { xxh32 } from './xxhash.ts'

const MAGIC = 0x184d2204
const FLAG = {
  versionMask: 0xc0,
  version: 0x40,
  independent: 0x20,
  blockChecksum: 0x10,
  reserved: 0x02,
  contentSize: 0x08,
  contentChecksum: 0x04,
  dictionary: 0x01,
} as const
const UNCOMPRESSED = 0x8000_0000
const REPEATED_MIN = 4
/** A half of a token with this value is followed by bytes that add to it, up to the first one below 255. */
const LENGTH_CONTINUES = 15

/** Throws invalid and tooLarge. */
export function* decodeLz4(input: Buffer, output: Output): Sliced<void> {
  let at = 0
  do at = yield* decodeFrame(input, at, output)
  while (at < input.length)
}

/** Returns where the frame ends. */
function* decodeFrame(input: Buffer, start: number, output: Output): Sliced<number> {
  requireBytes(start, 7, input.length)
  const flags = input[start + 4] as number
  if (input.readUInt32LE(start) !== MAGIC || (flags & FLAG.versionMask) !== FLAG.version) throw undecodable('no LZ4 frame begins here')
  if (flags & FLAG.dictionary) throw undecodable('an LZ4 frame needs a dictionary')
  let at = start + 7 + (flags & FLAG.contentSize ? 8 : 0)
  requireBytes(at, 0, input.length)
  const blockBytesMax = output.isStrict ? yield* verifyDescriptor(input.subarray(start + 4, at)) : Number.POSITIVE_INFINITY
  const contentStart = output.size
  output.beginBlock(true)
  for (;;) {
    if (output.isPauseDue) yield output.pause()
    requireBytes(at, 4, input.length)
    const header = input.readUInt32LE(at)
    at += 4
    if (header === 0) break
    const length = header % UNCOMPRESSED
    const blockStart = output.size
    requireBytes(at, length, input.length)
    output.beginBlock((flags & FLAG.independent) !== 0)
    if (header >= UNCOMPRESSED) output.literal(input, at, length)
    else yield* decodeBlock(input, at, at + length, output)
    if (Math.max(length, output.size - blockStart) > blockBytesMax) throw undecodable('an LZ4 block is larger than its frame allows')
    at += length
    if (flags & FLAG.blockChecksum) at = yield* readChecksum(input, at, input.subarray(at - length, at), output)
  }
  const content = output.finish().subarray(contentStart)
  // Zero stands for an unknown size.
  if (output.isStrict && flags & FLAG.contentSize && ![0, content.length].includes(Number(input.readBigUInt64LE(start + 6))))
    throw undecodable('an LZ4 frame does not have its declared size')
  return flags & FLAG.contentChecksum ? yield* readChecksum(input, at, content, output) : at
}

/** Returns the maximum block size. */
function* verifyDescriptor(descriptor: Buffer): Sliced<number> {
  const sizeCode = descriptor.readUInt8(1)
  const checksum = ((yield* xxh32(descriptor.subarray(0, -1))) >>> 8) & 0xff
  if (descriptor.readUInt8(0) & FLAG.reserved || (sizeCode & 0xcf) !== 0x40 || checksum !== descriptor.at(-1))
    throw undecodable('the header of an LZ4 frame is corrupt')
  return 1 << (8 + 2 * (sizeCode >>> 4))
}

/** Returns where the checksum ends. */
function* readChecksum(input: Buffer, at: number, covered: Buffer, { isStrict }: Output): Sliced<number> {
  if (!isStrict) return at + 4
  requireBytes(at, 4, input.length)
  if (input.readUInt32LE(at) !== (yield* xxh32(covered))) throw undecodable('an LZ4 checksum does not match')
  return at + 4
}

function* decodeBlock(input: Buffer, start: number, end: number, output: Output): Sliced<void> {
  for (let at = decodeSequences(input, start, end, output); at < end; at = decodeSequences(input, at, end, output)) yield output.pause()
}

/** Decodes until the block ends or a pause is due, and returns where it has stopped. A generator would keep its variables on the heap. */
function decodeSequences(input: Buffer, start: number, end: number, output: Output): number {
  let at = start
  while (at < end) {
    if (output.isPauseDue) return at
    const token = input[at++] as number
    let literals = token >>> 4
    if (literals === LENGTH_CONTINUES) {
      const added = addedLength(input, at, end)
      literals += added
      at += bytesOfAdded(added)
    }
    requireBytes(at, literals, end)
    output.literal(input, at, literals)
    at += literals
    if (at === end) return at
    requireBytes(at, 2, end)
    const distance = (input[at] as number) | ((input[at + 1] as number) << 8)
    at += 2
    let repeated = token & 15
    if (repeated === LENGTH_CONTINUES) {
      const added = addedLength(input, at, end)
      repeated += added
      at += bytesOfAdded(added)
    }
    output.repeat(distance, repeated + REPEATED_MIN)
  }
  if (output.isStrict) throw undecodable('an LZ4 block does not end with literals')
  return at
}

function addedLength(input: Buffer, start: number, end: number): number {
  let at = start
  while (at < end && input[at] === 255) at++
  requireBytes(at, 1, end)
  return 255 * (at - start) + (input[at] as number)
}

const bytesOfAdded = (length: number): number => Math.floor(length / 255) + 1
