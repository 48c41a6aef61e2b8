// SPDX-License-Identifier: Apache-2.0
// Scans and counts a reader's backlog in a log.

import type { LogBacklog } from '#contract/client/directory/session-directory'
import type { LogId, Position } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import type { ScanBudget, ShardStore } from '#messaging'

const READ_BYTES = 1024 * 1024
const READ_RECORDS = 2048

type Store = Pick<ShardStore, 'extent' | 'heldBack' | 'read'>

/** The QoS 1 and 2 messages from a position on that match any of the filters. */
export interface BacklogRange {
  readonly log: LogId
  readonly from: Position
  readonly filters: readonly string[]
  /** Narrows the backlog further. */
  readonly includes?: (page: PageReader) => boolean
}

/** Offers each message to `take` until it refuses one or the budget is spent. `next` is where to resume. */
export async function scanBacklog(
  store: Store,
  { log, from, filters, includes }: BacklogRange,
  budget: ScanBudget,
  take: (page: PageReader) => boolean,
): Promise<{ readonly next: Position; readonly isMore: boolean }> {
  const { end } = store.extent(log)
  let next = from
  while (next < end) {
    const reading = await budget.read(store, { log, from: next, filters, bytesMax: READ_BYTES, recordsMax: READ_RECORDS })
    if (reading === undefined) return { next, isMore: true }
    const page = new PageReader(reading.batches)
    while (page.next(next))
      if (page.record.qos > 0 && includes?.(page) !== false && !take(page)) return { next: page.record.position, isMore: true }
    next = reading.next
    if (reading.atEnd) break
  }
  return { next, isMore: false }
}

/**
 * The non-empty backlogs of one reader. Counting stops at `countMax` per log and at `totalMax` in all, or when the budget is spent. The
 * rest of a log is estimated from its scanned part, or else from the other logs. Records behind an open transaction cannot be read,
 * and all enter the estimate.
 */
export async function countBacklogs(
  store: Store,
  ranges: readonly BacklogRange[],
  budget: ScanBudget,
  countMax: number,
  totalMax = Number.POSITIVE_INFINITY,
): Promise<readonly LogBacklog[]> {
  const total = { messages: 0, scanned: 0 }
  const counts: (LogBacklog & { readonly scanned: number; readonly left: number; readonly held: number })[] = []
  for (const range of ranges) {
    const { first, end } = store.extent(range.log)
    const from = Math.max(range.from, first)
    const limit = Math.min(countMax, totalMax - total.messages)
    const isCapped = limit === 0 && counts.at(-1)?.isMore === true
    let offered = 0
    const { next, isMore } = isCapped
      ? { next: from, isMore: from < end }
      : await scanBacklog(store, range, budget, () => ++offered <= limit)
    const count = {
      log: range.log,
      messages: Math.min(offered, limit),
      isMore,
      scanned: Math.max(0, next - from),
      left: end - Math.max(next, from),
      held: store.heldBack(range.log),
    }
    total.messages += count.messages
    total.scanned += count.scanned
    if (count.messages > 0 || isMore || count.held > 0) counts.push(count)
  }
  return counts.map(({ scanned, left, held, ...count }) => {
    if (!count.isMore) return held === 0 ? count : { ...count, isMore: true, estimate: count.messages + held }
    if (total.scanned === 0) return count
    const density = scanned > 0 ? count.messages / scanned : total.messages / total.scanned
    return { ...count, estimate: count.messages + Math.round(density * Math.max(0, left)) + held }
  })
}
