// SPDX-License-Identifier: Apache-2.0
// Counts the messages that saved cursors have yet to forward.
import { withTimeout } from '#base/async/deadline'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import { AUDIT_FILTER } from '#contract/client/audit'
import type { LogId, Position } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import { type Cursor, PassedRecords } from '../link/cursor.ts'
import { isDurable, mayHold, type ReadStore } from './log-reader.ts'

const PAGE_BYTES = 256 * 1024

export interface Backlog {
  backlog: number
  oldestMs: number | undefined
}

export interface CountOptions {
  readonly store: Pick<ReadStore, 'logs' | 'extent' | 'read'>
  readonly clock: Clock
  /** On the monotonic clock. */
  readonly deadlineMs: number
  /** For each cursor and log. */
  readonly pagesMax?: number
  /** The topics of these filters do not count. */
  readonly except?: readonly string[]
}

/** Whatever is not read within the limits counts in full, including other topics in the same logs. */
export async function countBacklog(cursors: readonly Cursor[], options: CountOptions): Promise<Backlog> {
  const sum: Backlog = { backlog: 0, oldestMs: undefined }
  const except = [...(options.except ?? [])]
  for (const cursor of cursors.filter(({ filter }) => filter !== AUDIT_FILTER)) {
    const offsets = new Map(cursor.places)
    const passed = new PassedRecords(cursor.passed ?? [])
    for (const { id: log } of options.store
      .logs()
      .filter((description) => isDurable(description) && mayHold(description, [cursor.filter]))) {
      const unread = await visit(options, cursor.filter, log, offsets.get(log) ?? 0, ({ topic, record, batch }) => {
        if (!matches(cursor.filter, topic) || except.some((filter) => matches(filter, topic)) || passed.has(log, record.position, topic))
          return
        sum.backlog++
        sum.oldestMs = Math.min(sum.oldestMs ?? Number.POSITIVE_INFINITY, batch.appendTimeMs)
      })
      sum.backlog += unread
    }
    except.push(cursor.filter)
  }
  return sum
}

/** Resolves with the number of positions that were not read. */
async function visit(
  options: CountOptions,
  filter: string,
  log: LogId,
  start: Position,
  take: (page: PageReader) => void,
): Promise<number> {
  const { store, clock, deadlineMs, pagesMax = Number.POSITIVE_INFINITY } = options
  const { first, end } = store.extent(log)
  let from = Math.max(first, start)
  for (let pages = 0; from < end && pages < pagesMax; pages++) {
    const leftMs = Math.ceil(deadlineMs - clock.monotonic())
    if (leftMs <= 0) break
    const reading = store.read({ log, from, filters: [filter], bytesMax: PAGE_BYTES })
    const page = await withTimeout(clock, leftMs, reading, () => new PlatformError(ERROR_CODES.notReady, 'timed out')).catch(ignoreFailure)
    if (page === undefined || page.next <= from) break
    for (const reader = new PageReader(page.batches); reader.next(from); ) take(reader)
    from = page.next
  }
  return Math.max(0, end - from)
}
