// SPDX-License-Identifier: Apache-2.0
// The codecs of Kafka's batches. Consumers get a batch as its producer has compressed it, unless compaction has taken records out of it.

import { awaited, LARGE, type Sliced } from '#base/async/slicer'
import { LARGE_BYTES, Output, SLICE_BYTES, undecodable } from '#base/compression/output'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Compression } from '#base/port/compression'
import { decodeLz4 } from './lz4.ts'
import { decodeSnappy } from './snappy.ts'
import { decodeZstd, isOneShortFrame } from './zstd.ts'

export const CODEC = Object.freeze({ none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 })

/** The records of one batch. Producers fill batches of a mebibyte at most, before or after compression. */
export const DECOMPRESSED_BYTES_MAX = 64 * 1024 * 1024
const EXPECTED_RATIO = 4

export interface DecompressOptions {
  readonly bytesMax?: number
  /** See `Output.isStrict`. Off for stored batches, which may have been accepted unchecked. */
  readonly isStrict?: boolean
}

/** Throws invalid and tooLarge. */
export function* decompress(
  compression: Compression,
  codec: number,
  input: Buffer,
  { bytesMax = DECOMPRESSED_BYTES_MAX, isStrict = false }: DecompressOptions = {},
): Sliced<Buffer> {
  if (codec === CODEC.none) return input
  // Many small batches must share the event loop too.
  yield
  if (codec === CODEC.gzip) return yield* gunzip(compression, input, bytesMax)
  // The platform's decoder is ten times faster, but cannot pause. Ours takes what that one refuses, and explains the errors (D-833).
  const content = codec === CODEC.zstd && isOneShortFrame(input) ? compression.tryUnzstd(input, Math.min(bytesMax, LARGE_BYTES)) : undefined
  if (content !== undefined) return content
  const output = new Output(EXPECTED_RATIO * input.length, bytesMax, isStrict)
  if (codec === CODEC.snappy) yield* decodeSnappy(input, output)
  else if (codec === CODEC.lz4) yield* decodeLz4(input, output)
  else if (codec === CODEC.zstd) yield* decodeZstd(input, output)
  else throw undecodable(`codec ${codec} is unknown`)
  return output.finish()
}

/** zlib cannot be suspended, so only small batches are inflated on the event loop. */
function* gunzip(compression: Compression, input: Buffer, bytesMax: number): Sliced<Buffer> {
  const firstMax = Math.min(bytesMax, LARGE_BYTES)
  try {
    return input.length <= SLICE_BYTES
      ? compression.gunzip(input, firstMax)
      : yield* awaited(() => compression.gunzipAsync(input, firstMax))
  } catch (error) {
    if (firstMax === bytesMax || !isPlatformError(error, ERROR_CODES.tooLarge)) throw error
  }
  yield LARGE
  return yield* awaited(() => compression.gunzipAsync(input, bytesMax))
}
