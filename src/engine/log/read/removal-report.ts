// SPDX-License-Identifier: Apache-2.0
// Tells a reader about the records that retention has removed from the middle of its page.
import type { Position, ReadResult } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { RemovedRecords } from '../maintenance/removed-records.ts'
import type { KeptPrefix } from '../store/kept-prefix.ts'
import type { FilterSet } from './filter-set.ts'

export interface RemovalHistory {
  readonly removed: RemovedRecords
  readonly prefix: KeptPrefix
}

/**
 * Completes a page that was read from `first`. To a reader that finds nothing in the kept prefix, the log starts after it, as it would
 * without the prefix. Where the history has no entries, every missing position counts, unless its topics are spared.
 */
export function withRemovals({ removed, prefix }: RemovalHistory, filters: FilterSet, first: Position, page: ReadResult): ReadResult {
  const to = Math.min(prefix.end, page.next)
  if (first >= to) return withCount(page, removed.count(filters, first, page.next))
  const { records, isExact } = removed.lossBefore(filters, first, to, prefix.ages?.areSpared(filters))
  const later = removed.count(filters, to, page.next)
  const found = countBefore(page.batches, to)
  if (found > 0 || records === 0) return withCount(page, Math.min(records, to - first - found) + later, isExact)
  const lost = { records: records + (page.lost?.records ?? 0), isExact: isExact && page.lost?.isExact !== false }
  return withCount({ ...page, from: to, lost }, later)
}

const withCount = (page: ReadResult, removed: number, isExact = true): ReadResult =>
  removed <= 0 ? page : { ...page, removed, ...(!isExact && { isRemovedAtMost: true }) }

function countBefore(batches: readonly RecordBatch[], end: Position): number {
  const cursor = new RecordCursor()
  let count = 0
  for (const batch of batches) for (cursor.reset(batch); cursor.next() && cursor.position < end; ) count += cursor.count
  return count
}
