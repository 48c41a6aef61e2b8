// SPDX-License-Identifier: Apache-2.0
// Decompresses a raw Snappy block, as used in Kafka batches and RocksDB tables.
//
//   block   := content length varint | element*
//   element := tag u8, whose low two bits say: 0 literal | 1, 2, 3 back-reference with a distance of 11, 16, 32 bits, little-endian
import type { Sliced } from '../async/slicer.ts'
import { type Output, requireBytes, undecodable } from './output.ts'

/** For longer literals, the tag holds the size of the length field. */
const LITERAL_IN_TAG_MAX = 60

/** Throws invalid and tooLarge. */
export function* decodeSnappyBlock(input: Buffer, start: number, end: number, output: Output): Sliced<void> {
  output.beginBlock(true)
  let at = start
  let expectedSize = output.size
  for (let factor = 1, byte = 0x80; byte >= 0x80; factor *= 128) {
    requireBytes(at, 1, Math.min(end, start + 5))
    byte = input[at++] as number
    expectedSize += (byte & 0x7f) * factor
  }
  while (at < end) {
    if (output.isPauseDue) yield output.pause()
    const tag = input[at++] as number
    const kind = tag & 3
    let length = (tag >>> 2) + 1
    if (kind === 0) {
      if (length > LITERAL_IN_TAG_MAX) {
        const lengthBytes = length - LITERAL_IN_TAG_MAX
        requireBytes(at, lengthBytes, end)
        length = input.readUIntLE(at, lengthBytes) + 1
        at += lengthBytes
      }
      requireBytes(at, length, end)
      output.literal(input, at, length)
      at += length
      continue
    }
    const distanceBytes = kind === 3 ? 4 : kind
    requireBytes(at, distanceBytes, end)
    if (kind === 1) output.repeat(((tag >>> 5) << 8) | (input[at] as number), ((tag >>> 2) & 7) + 4)
    else output.repeat(kind === 2 ? input.readUInt16LE(at) : input.readUInt32LE(at), length)
    at += distanceBytes
  }
  if (output.size !== expectedSize) throw undecodable('a snappy block does not have its declared length')
}
