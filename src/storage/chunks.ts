// SPDX-License-Identifier: Apache-2.0
// Database backends store an archive object in fixed-size chunks, numbered from 0; only the last is shorter.
// An empty object has one empty chunk.
import type { ByteRange } from '#contract/client/pack-store'
import { bytesOf } from './backend.ts'

/** Part of the stored format. Fits every server's request limit, and is small enough not to stall Redis. */
export const CHUNK_BYTES = 1024 * 1024

/** The part of a range within one chunk. `offset` is relative to the chunk. */
export interface Piece extends ByteRange {
  readonly chunk: number
}

export const chunkCount = (bytes: number): number => Math.max(1, Math.ceil(bytes / CHUNK_BYTES))

/** Assembles chunks lazily. */
export function* chunksOf(parts: readonly Buffer[]): Generator<Buffer> {
  let slices: Buffer[] = []
  let freeBytes = CHUNK_BYTES
  for (const part of parts) {
    for (let from = 0; from < part.length; ) {
      if (freeBytes === 0) {
        yield Buffer.concat(slices)
        slices = []
        freeBytes = CHUNK_BYTES
      }
      const slice = part.subarray(from, from + freeBytes)
      slices.push(slice)
      from += slice.length
      freeBytes -= slice.length
    }
  }
  yield Buffer.concat(slices)
}

/** Pieces per request. */
const PIECES_MAX = 32

/** Returns one buffer per range. `read` gets about one chunk of pieces per call, and returns short buffers for missing data. */
export async function readInPieces(
  ranges: readonly ByteRange[],
  progressed: () => void,
  read: (pieces: readonly Piece[]) => Promise<readonly Buffer[]>,
): Promise<readonly Buffer[]> {
  const piecesByRange = ranges.map(piecesOf)
  const found: Buffer[] = []
  let batch: Piece[] = []
  // The wait for a connection is over.
  progressed()
  for (const piece of piecesByRange.flat()) {
    if (batch.length === PIECES_MAX || bytesOf(batch) >= CHUNK_BYTES) {
      found.push(...(await read(batch)))
      progressed()
      batch = []
    }
    batch.push(piece)
  }
  found.push(...(await read(batch)))
  return piecesByRange.map(({ length }) => Buffer.concat(found.splice(0, length)))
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
