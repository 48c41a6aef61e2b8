// SPDX-License-Identifier: Apache-2.0
// The codecs of Kafka's batches. Consumers get a batch as its producer has compressed it, unless compaction has taken records out of it.

import { Output, undecodable } from '#base/compression/output'
import type { Compression } from '#base/port/compression'
import { decodeLz4 } from './lz4.ts'
import { decodeSnappy } from './snappy.ts'
import { decodeZstd } from './zstd.ts'

export const CODEC = Object.freeze({ none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 })

/** The records of one batch. Producers fill batches of a mebibyte at most, before or after compression. */
export const DECOMPRESSED_BYTES_MAX = 64 * 1024 * 1024
const EXPECTED_RATIO = 4

/** Throws invalid and tooLarge. */
export function decompress(compression: Compression, codec: number, input: Buffer, bytesMax = DECOMPRESSED_BYTES_MAX): Buffer {
  if (codec === CODEC.none) return input
  if (codec === CODEC.gzip) return compression.gunzip(input, bytesMax)
  const output = new Output(EXPECTED_RATIO * input.length, bytesMax)
  if (codec === CODEC.snappy) decodeSnappy(input, output)
  else if (codec === CODEC.lz4) decodeLz4(input, output)
  else if (codec === CODEC.zstd) decodeZstd(input, output)
  else throw undecodable(`codec ${codec} is unknown`)
  return output.finish()
}
