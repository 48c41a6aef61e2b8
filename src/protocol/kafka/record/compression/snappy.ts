// SPDX-License-Identifier: Apache-2.0
// Decompresses snappy: one raw block, as librdkafka writes it, or the blocks of the xerial framing, as Java's and Python's clients do.
//
//   xerial := 0x82 "SNAPPY" 0x00 | version i32 | compatible version i32 | (length u32 big-endian, block)*

import type { Sliced } from '#base/async/slicer'
import { type Output, requireBytes } from '#base/compression/output'
import { decodeSnappyBlock } from '#base/compression/snappy-block'

const XERIAL_MAGIC = Buffer.from('\x82SNAPPY\0', 'latin1')
const XERIAL_HEADER_BYTES = 16

/** Throws invalid and tooLarge. */
export function* decodeSnappy(input: Buffer, output: Output): Sliced<void> {
  if (!hasXerialHeader(input, 0)) {
    yield* decodeSnappyBlock(input, 0, input.length, output)
    return
  }
  for (let at = 0; at < input.length; ) {
    if (output.isPauseDue) yield output.pause()
    // Streams may follow each other, each with its header.
    if (hasXerialHeader(input, at)) {
      output.beginBlock(true)
      at += XERIAL_HEADER_BYTES
      continue
    }
    requireBytes(at, 4, input.length)
    const length = input.readUInt32BE(at)
    requireBytes(at + 4, length, input.length)
    yield* decodeSnappyBlock(input, at + 4, at + 4 + length, output)
    at += 4 + length
  }
}

const hasXerialHeader = (input: Buffer, at: number): boolean =>
  at + XERIAL_HEADER_BYTES <= input.length && XERIAL_MAGIC.compare(input, at, at + XERIAL_MAGIC.length) === 0
