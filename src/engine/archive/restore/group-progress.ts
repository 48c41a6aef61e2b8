// SPDX-License-Identifier: Apache-2.0
// The part of a log's queue table that an archive snapshot holds: the progress of share groups and RocketMQ groups. Their records are
// those of ordinary topics, which a restored log reads from its packs.
import { encode } from '#base/binary/codec'
import { pagesIn } from '#base/collection/kv-pages'
import type { Kv, KvPair } from '#base/port/kv'
import type { LogId } from '#contract/client/engine-client'
import { CHANGE, NO_SESSION } from '../../log/state/queue-changes.ts'
import { QueueTable } from '../../log/state/queue-table.ts'

/** Sessions are left out, so their leases become requeued ranges. */
export async function* groupProgressPairs(kv: Kv, log: LogId): AsyncGenerator<readonly KvPair[], void> {
  const table = new QueueTable(log, { isStored: false })
  for await (const page of pagesIn(kv, table.range)) {
    const kept: KvPair[] = []
    for (const pair of page) {
      const row = table.decodeRow(pair)
      // The log holds AMQP queues, and so no groups.
      if (row.kind === 'created') return
      if (!row.kind.startsWith('range')) continue
      const isAttached = 'lease' in row && row.lease !== undefined && row.lease.session !== NO_SESSION
      kept.push(isAttached ? { key: pair.key, value: encode(CHANGE, { ...row, lease: undefined }) } : pair)
    }
    if (kept.length > 0) yield kept
  }
}
