// SPDX-License-Identifier: Apache-2.0
// Databases hold an object in chunks of one size, numbered from 0; only the last is shorter. An empty object has one empty chunk.
import type { ByteRange } from '#contract/client/pack-store'
import { bytesOf } from './backend.ts'

/** Part of the stored format. Below what any server takes at once, and small enough not to hold up Redis. */
export const CHUNK_BYTES = 1024 * 1024

/** What a range has of one chunk; `offset` counts from the start of the chunk. */
export interface Piece extends ByteRange {
  readonly chunk: number
}

export const chunkCount = (bytes: number): number => Math.max(1, Math.ceil(bytes / CHUNK_BYTES))

/** Each chunk is copied together when it is asked for. */
export function* chunksOf(parts: readonly Buffer[]): Generator<Buffer> {
  let slices: Buffer[] = []
  let room = CHUNK_BYTES
  for (const part of parts) {
    for (let from = 0; from < part.length; ) {
      if (room === 0) {
        yield Buffer.concat(slices)
        slices = []
        room = CHUNK_BYTES
      }
      const slice = part.subarray(from, from + room)
      slices.push(slice)
      from += slice.length
      room -= slice.length
    }
  }
  yield Buffer.concat(slices)
}

/** Of one request to the server. */
const PIECES_MAX = 32

/** One buffer for each range. `read` is given about a chunk's worth of pieces at a time, and gives fewer bytes for those that the object lacks. */
export async function readInPieces(
  ranges: readonly ByteRange[],
  read: (pieces: readonly Piece[]) => Promise<readonly Buffer[]>,
): Promise<readonly Buffer[]> {
  const ofRanges = ranges.map(piecesOf)
  const found: Buffer[] = []
  let batch: Piece[] = []
  for (const piece of ofRanges.flat()) {
    if (batch.length === PIECES_MAX || bytesOf(batch) >= CHUNK_BYTES) {
      found.push(...(await read(batch)))
      batch = []
    }
    batch.push(piece)
  }
  found.push(...(await read(batch)))
  return ofRanges.map(({ length }) => Buffer.concat(found.splice(0, length)))
}

function piecesOf({ offset, length }: ByteRange): readonly Piece[] {
  const pieces: Piece[] = []
  for (let at = offset; at < offset + length; ) {
    const inChunk = at % CHUNK_BYTES
    const piece = { chunk: Math.floor(at / CHUNK_BYTES), offset: inChunk, length: Math.min(CHUNK_BYTES - inChunk, offset + length - at) }
    pieces.push(piece)
    at += piece.length
  }
  return pieces
}
