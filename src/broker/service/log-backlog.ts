// SPDX-License-Identifier: Apache-2.0
// Counts a reader's backlog in a log.

import type { LogBacklog } from '#contract/client/directory/session-directory'
import type { LogId, Position } from '#contract/client/engine-client'
import { PageReader } from '#contract/client/page-reader'
import type { ShardStore } from '#messaging'

const READ_BYTES = 1024 * 1024

/** Messages of QoS 1 and 2 from a position on that match any of the filters. Stops at `countMax`. */
export async function countBacklog(
  store: Pick<ShardStore, 'extent' | 'read'>,
  log: LogId,
  from: Position,
  filters: readonly string[],
  countMax: number,
): Promise<LogBacklog> {
  const { end } = store.extent(log)
  let messages = 0
  for (let next = from; next < end; ) {
    const reading = await store.read({ log, from: next, filters, bytesMax: READ_BYTES })
    const page = new PageReader(reading.batches)
    while (page.next()) if (page.record.qos > 0) messages++
    if (messages >= countMax) return { log, messages: countMax, isMore: true }
    if (reading.atEnd) break
    next = reading.next
  }
  return { log, messages, isMore: false }
}
