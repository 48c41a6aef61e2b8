// SPDX-License-Identifier: Apache-2.0
// Reads all that a queue holds from a replica that has no leader, such as a restored one. A leader would first end the leases, and
// discard what has expired or reached its delivery limit.
import { groupBy } from '#base/collection/group-by'
import type { UnsettledMessage } from '#contract/client/rescue'
import { LANE_PRIORITY, queueTopic } from '../../log/state/queue-changes.ts'
import { unsettledOf } from '../../log/state/queue-table.ts'
import type { QueueRecord } from '../core/entry-builder.ts'
import { byPlace, heldLetterOf, isReady, placeOf } from '../core/message.ts'
import { type Span, spanOfRow, splitAtPostponed } from './peek.ts'
import type { QueueLog } from './queue-log.ts'

const READ_BYTES = 256 * 1024

type Found = readonly [QueueRecord, Span]

/** The held dead letters, each once, and then the other messages in an order of arrival that gives the same queue. */
export async function* storedMessages(log: QueueLog, uid: number): AsyncGenerator<UnsettledMessage, void> {
  const queue = log.table.queues.get(uid)
  if (queue === undefined) return
  const rows = [...unsettledOf(queue)]
  const spans = [...rows.map(spanOfRow), ...(queue.progress?.backlogs ?? []).flatMap((backlog) => splitAtPostponed(backlog, rows))]
  const heads: { readonly rest: AsyncGenerator<Found, void>; next: Found }[] = []
  const held = new Set<number>()
  for (const [priority, own] of groupBy(spans.sort(byPlace), (span) => span.priority)) {
    const rest = recordsOf(log, queueTopic(uid, priority), own)
    if (priority >= LANE_PRIORITY)
      for await (const [record] of rest) {
        const { origin, headers, payload } = heldLetterOf(uid, record)
        if (!held.has(origin.sequence)) yield { headers, payload, isDiscarded: true }
        held.add(origin.sequence)
      }
    const { value: next } = await rest.next()
    if (next !== undefined) heads.push({ rest, next })
  }
  const place = ([{ position }, span]: Found): number => (span.status === 'postponed' ? placeOf(span) : position)
  while (heads.length > 0) {
    const first = heads.reduce((a, b) => (place(b.next) < place(a.next) ? b : a))
    const [{ headers, payload }, span] = first.next
    yield { headers, payload, isDiscarded: !isReady(span) && span.status !== 'leased' }
    const { value: next } = await first.rest.next()
    if (next === undefined) heads.splice(heads.indexOf(first), 1)
    else first.next = next
  }
}

async function* recordsOf(log: QueueLog, topic: string, spans: readonly Span[]): AsyncGenerator<Found, void> {
  let page = { from: 0, records: [] as readonly QueueRecord[], next: 0 }
  for (const span of spans)
    for (let from = span.position; from < Math.min(span.end, log.end); from = page.next) {
      if (page.next <= from || page.from > from) page = { from, ...(await log.read(topic, from, READ_BYTES)) }
      if (page.next <= from) break
      for (const record of page.records) if (record.position >= from && record.position < span.end) yield [record, span]
    }
}
