// SPDX-License-Identifier: Apache-2.0
// Totals over the packs of a queue, for operators.
import type { PackedMessages } from '#contract/client/queue-client'
import type { ArchiveTable } from '../../log/archived/archive-table.ts'
import { parseQueueTopic } from '../../log/state/queue-changes.ts'

export function packedMessagesOf({ series }: ArchiveTable, uid: number): PackedMessages {
  const totals = { packs: 0, messages: 0, bytes: 0 }
  for (const { queueTopic, progress } of series) {
    if (queueTopic === undefined || parseQueueTopic(queueTopic).uid !== uid) continue
    totals.packs += progress.packs
    totals.messages += progress.records
    totals.bytes += progress.bytes
  }
  return totals
}
