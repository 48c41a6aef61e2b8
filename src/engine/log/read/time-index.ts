// SPDX-License-Identifier: Apache-2.0
// Finds the position for a timestamp. Append times never decrease within a log, so this is a binary search with one chunk lookup per
// step.
import { must } from '#base/assert'
import { partitionPoint } from '#base/collection/binary-search'
import type { Position } from '#contract/client/engine-client'
import { CHUNK_SPAN_MS_MAX } from '../store/chunk-builder.ts'
import type { Tail } from '../tail.ts'
import type { ReadableLog } from './catch-up-reader.ts'

/**
 * Where to begin to read in order to miss no record appended at or after `timeMs`. A chunk has the time of its first batch only, so up to
 * CHUNK_SPAN_MS_MAX of earlier records may come first. The end of the log when all records are older.
 */
export async function positionAt(log: ReadableLog, timeMs: number): Promise<Position> {
  const oldest = log.tail.entry(0)
  if (log.stored === undefined || (oldest !== undefined && oldest.batch.appendTimeMs < timeMs)) return positionInTail(log.tail, timeMs)
  return await log.replacement.read(() => positionInStore(log, timeMs))
}

function positionInTail(tail: Tail, timeMs: number): Position {
  const index = partitionPoint(
    0,
    tail.count,
    (at) => must(tail.entry(at), 'an index below the count has an entry').batch.appendTimeMs < timeMs,
  )
  return tail.entry(index)?.base ?? tail.end
}

/** Searches for the last chunk that starts before the time. */
async function positionInStore(log: ReadableLog, timeMs: number): Promise<Position> {
  const stored = must(log.stored, 'a log in memory has no chunks')
  log.requireLocal(log.start)
  let low = log.start
  let high = log.tail.first
  let found = log.start
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2)
    // Removed chunks leave gaps; the preceding chunk serves equally well.
    const chunk = await stored.log.chunkUpTo(middle)
    if (chunk === undefined) low = middle + 1
    else if (chunk.appendTimeMs >= timeMs) high = chunk.base
    else {
      found = chunk.appendTimeMs + CHUNK_SPAN_MS_MAX < timeMs ? chunk.end : chunk.base
      low = Math.max(chunk.end, middle + 1)
    }
  }
  return Math.max(found, log.start)
}
