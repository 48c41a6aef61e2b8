// SPDX-License-Identifier: Apache-2.0
// Scans and counts a reader's backlog in a log.

import type { LogBacklog } from '#contract/client/directory/session-directory'
import type { LogId, Position } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import type { ShardStore } from '#messaging'

const READ_BYTES = 1024 * 1024
const READ_RECORDS = 2048
/** What a read costs at least, because it may scan much and return nothing. */
const READ_COST_BYTES_MIN = 32 * 1024

type Store = Pick<ShardStore, 'extent' | 'read'>

/** The QoS 1 and 2 messages from a position on that match any of the filters. */
export interface BacklogRange {
  readonly log: LogId
  readonly from: Position
  readonly filters: readonly string[]
  /** Narrows the backlog further. */
  readonly includes?: (page: PageReader) => boolean
}

/** The bytes that scans may still read. */
export interface ReadBudget {
  bytes: number
}

/** Offers each message to `take` until it refuses one or the budget is spent. `next` is where to resume. */
export async function scanBacklog(
  store: Store,
  { log, from, filters, includes }: BacklogRange,
  budget: ReadBudget,
  take: (page: PageReader) => boolean,
): Promise<{ readonly next: Position; readonly isMore: boolean }> {
  const { end } = store.extent(log)
  let next = from
  while (next < end) {
    if (budget.bytes <= 0) return { next, isMore: true }
    const reading = await store.read({ log, from: next, filters, bytesMax: READ_BYTES, recordsMax: READ_RECORDS })
    const readBytes = reading.batches.reduce((sum, { bytes }) => sum + bytes.length, 0)
    budget.bytes -= Math.max(READ_COST_BYTES_MIN, readBytes)
    const page = new PageReader(reading.batches)
    while (page.next(next))
      if (page.record.qos > 0 && includes?.(page) !== false && !take(page)) return { next: page.record.position, isMore: true }
    next = reading.next
    if (reading.atEnd) break
  }
  return { next, isMore: false }
}

/** Stops at `countMax`. */
export async function countBacklog(
  store: Store,
  range: BacklogRange,
  countMax: number,
  budget: ReadBudget = { bytes: Number.POSITIVE_INFINITY },
): Promise<LogBacklog> {
  let offered = 0
  const { isMore } = await scanBacklog(store, range, budget, () => ++offered <= countMax)
  return { log: range.log, messages: Math.min(offered, countMax), isMore }
}
