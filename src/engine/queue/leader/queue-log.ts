// SPDX-License-Identifier: Apache-2.0
// What a leader needs from its replica of a queue log.

import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { TenantId } from '#contract/record/tenant'
import type { QueueTable } from '../../log/state/queue-table.ts'
import type { QueueRecord } from '../core/entry-builder.ts'
import type { LimitNotice, RecordSource, ScanRequest, ScanResult } from '../core/range/record-source.ts'

export interface RecordScanner extends RecordSource {
  scan(request: ScanRequest): Promise<ScanResult>
  report(notice: LimitNotice): void
}

export interface QueuePage {
  readonly records: readonly QueueRecord[]
  readonly next: Position
  /** Present if the page passes over archived records that are gone. Counts the topic's remaining records in [next, to). */
  readonly countRest?: (to: Position) => Promise<number>
}

export interface QueueLog {
  readonly id: LogId
  /** Absent for the default tenant. */
  readonly tenant?: TenantId | undefined
  readonly table: QueueTable
  readonly end: Position
  /** Set for a log of topics, which others append to and which has only range queues. */
  readonly source?: RecordScanner | undefined
  /** Whether this replica leads, and has applied all entries of earlier terms. */
  readonly isLeading: boolean
  /** Commits an entry in the current term. `done` is called asynchronously, after the entry was applied. */
  propose(entry: RecordBatch | Buffer, done: (isCommitted: boolean) => void): void
  /** All committed records of a topic in [from, next). */
  read(topic: string, from: Position, bytesMax: number): Promise<QueuePage>
}
