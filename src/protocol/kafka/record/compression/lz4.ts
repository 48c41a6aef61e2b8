// SPDX-License-Identifier: Apache-2.0
// Decompresses LZ4 frames. Their checksums are passed over: the CRC of the Kafka batch covers the same bytes. Integers are little-endian.
//
//   frame    := magic u32 | flags u8 | block size u8 | [content size u64] | header checksum u8 | block* | zero u32 | [checksum u32]
//   block    := length u32, whose highest bit says that it is not compressed | sequence* | [checksum u32]
//   sequence := token u8 | more literal length | literals | distance u16 | more repeated length          the last one ends after its literals
import { type Output, requireBytes, undecodable } from '#base/compression/output'

const MAGIC = 0x184d2204
const FLAG = { versionMask: 0xc0, version: 0x40, blockChecksum: 0x10, contentSize: 0x08, contentChecksum: 0x04, dictionary: 0x01 } as const
const UNCOMPRESSED = 0x8000_0000
const REPEATED_MIN = 4
/** A half of a token with this value is followed by bytes that add to it, up to the first one below 255. */
const LENGTH_GOES_ON = 15

/** Throws invalid and tooLarge. */
export function decodeLz4(input: Buffer, output: Output): void {
  let at = 0
  do at = decodeFrame(input, at, output)
  while (at < input.length)
}

/** Returns where the frame ends. */
function decodeFrame(input: Buffer, start: number, output: Output): number {
  requireBytes(start, 7, input.length)
  const flags = input[start + 4] as number
  if (input.readUInt32LE(start) !== MAGIC || (flags & FLAG.versionMask) !== FLAG.version) throw undecodable('no LZ4 frame begins here')
  if (flags & FLAG.dictionary) throw undecodable('an LZ4 frame needs a dictionary')
  let at = start + 7 + (flags & FLAG.contentSize ? 8 : 0)
  for (;;) {
    requireBytes(at, 4, input.length)
    const header = input.readUInt32LE(at)
    at += 4
    if (header === 0) return at + (flags & FLAG.contentChecksum ? 4 : 0)
    const length = header % UNCOMPRESSED
    requireBytes(at, length, input.length)
    if (header >= UNCOMPRESSED) output.literal(input, at, length)
    else decodeBlock(input, at, at + length, output)
    at += length + (flags & FLAG.blockChecksum ? 4 : 0)
  }
}

function decodeBlock(input: Buffer, start: number, end: number, output: Output): void {
  let at = start
  const lengthFrom = (half: number): number => {
    let length = half
    for (let byte = half === LENGTH_GOES_ON ? 255 : 0; byte === 255; length += byte) {
      requireBytes(at, 1, end)
      byte = input[at++] as number
    }
    return length
  }
  while (at < end) {
    const token = input[at++] as number
    const literals = lengthFrom(token >>> 4)
    requireBytes(at, literals, end)
    output.literal(input, at, literals)
    at += literals
    if (at === end) return
    requireBytes(at, 2, end)
    const distance = input.readUInt16LE(at)
    at += 2
    output.repeat(distance, lengthFrom(token & 15) + REPEATED_MIN)
  }
}
