// SPDX-License-Identifier: Apache-2.0
// Counts the messages that a session leaves behind in this process's memory logs when it moves away.
import { FilterList } from '#base/collection/filter-list'
import { lossBefore, PageReader } from '#contract/client/page-reader'
import { type ShardStore, startPositionIn } from '#messaging'
import { type MemoryState, staysRegistered } from './memory-state.ts'

const READ_BYTES = 256 * 1024

/** An upper bound: the session may have received the newest ones at its new broker. */
export async function countMemoryBacklog(store: Pick<ShardStore, 'logs' | 'extent' | 'read'>, state: MemoryState): Promise<number> {
  if (state.isPortable) return 0
  const subscriptions = new FilterList(state.subscriptions.filter(staysRegistered))
  const filters = subscriptions.items.map(({ filter }) => filter)
  const cursors = new Map(state.cursors.map((cursor) => [cursor.log, cursor]))
  const ranges = store
    .logs()
    .filter(({ storage, topic }) => storage === 'memory' && (topic === undefined || subscriptions.first(topic) !== undefined))
    .map(({ id }) => ({ log: id, end: store.extent(id).end }))
  let count = 0
  for (const { log, end } of ranges) {
    const { next = 0, inFlight = [] } = cursors.get(log) ?? {}
    count += inFlight.filter(({ released }) => !released).length
    const start = subscriptions.items.reduce((first, { since }) => Math.min(first, startPositionIn(since, log)), end)
    for (let from = Math.max(next, start); from < end; ) {
      const result = await store.read({ log, from, filters, bytesMax: READ_BYTES })
      count += lossBefore(result, from)?.records ?? 0
      for (const page = new PageReader(result.batches); page.next(from) && page.record.position < end; ) if (page.record.qos > 0) count++
      from = result.atEnd ? end : result.next
    }
  }
  return count
}
