// SPDX-License-Identifier: Apache-2.0
// Compares the end of a copy with its source. End offsets cannot show that a source has lost records and grown again (D-4251).
import type { Sliced } from '#base/async/slicer'
import type { Compression } from '#base/port/compression'
import type { Position } from '#contract/client/engine-client'
import type { CommittedBatch, CommittedRange } from '../copy/copied-records.ts'
import type { Page } from '../fetch/partition-reader.ts'
import { openRecords } from '../record/kafka-record-cursor.ts'

/** The last batch of a copy. No committed record follows it before `end`. */
export interface LogTail {
  readonly batch: CommittedBatch
  readonly end: Position
}

/** Searches backwards in doubling steps, because any number of markers can follow the last batch. Undefined if the log has none. */
export async function readTail(read: (from: Position) => Promise<Page>, first: Position, end: Position): Promise<LogTail | undefined> {
  for (let to = end, step = 1; to > first; to -= step, step *= 2) {
    let batch: CommittedBatch | undefined
    for (let from = Math.max(first, to - step); from < to; ) {
      const { batches, next } = await read(from)
      const last = batches.findLast(({ messages, baseOffset }) => messages > 0 && baseOffset < to)
      if (last !== undefined) batch = { bytes: last.bytes, base: last.baseOffset, end: last.end }
      if (next <= from) break
      from = next
    }
    if (batch !== undefined) return { batch, end }
  }
  return undefined
}

/**
 * The first offset at which the fetched records contradict the tail. Both sides compact on their own, so in a compacted topic either may
 * lack a record. Throws invalid for a batch that cannot be decoded.
 */
export function* firstDifference(
  compression: Compression,
  tail: LogTail,
  fetched: CommittedRange,
  isCompacted: boolean,
): Sliced<Position | undefined> {
  const [from, to] = [Math.max(tail.batch.base, fetched.from), Math.min(tail.end, fetched.to)]
  const copied = yield* recordsIn(compression, tail.batch, from, to)
  for (const batch of fetched.batches.filter(({ base }) => base < to))
    for (const [offset, record] of yield* recordsIn(compression, batch, from, to)) {
      const copy = copied.get(offset)
      if (copy === undefined ? !isCompacted : copy.timeMs !== record.timeMs || !copy.content.equals(record.content)) return offset
      copied.delete(offset)
    }
  return isCompacted ? undefined : copied.keys().next().value
}

interface ComparedRecord {
  readonly timeMs: number
  /** The key, the value and the headers. */
  readonly content: Buffer
}

function* recordsIn(
  compression: Compression,
  { bytes, base }: CommittedBatch,
  from: Position,
  to: Position,
): Sliced<Map<Position, ComparedRecord>> {
  const found = new Map<Position, ComparedRecord>()
  const records = yield* openRecords(compression, bytes)
  while (records.next()) {
    const offset = base + records.offsetDelta
    if (offset >= from && offset < to)
      found.set(offset, { timeMs: records.timeMs, content: records.bytes.subarray(records.key.start, records.end) })
    if (records.endsSlice()) yield
  }
  return found
}
