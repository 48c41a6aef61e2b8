// SPDX-License-Identifier: Apache-2.0
// One log consumer per shared subscription (D11). The engine tracks the group's progress and offers each record to the broker once.
import type { RecordBatch, RecordCursor } from '../record/record-batch.ts'
import type { LogId, Position } from './engine-client.ts'
import type { Loss } from './loss.ts'

/** A group's progress in one log. */
export interface ShareProgress {
  readonly log: LogId
  /** All earlier records were dispatched or do not match. */
  readonly next: Position
  /** Dispatched but unacknowledged positions, ascending. */
  readonly open: readonly Position[]
}

/** Implemented by the broker. Called synchronously; must not retain `cursor`. */
export interface ShareSink {
  /** Names the group in reports of a blocked consumer. */
  readonly reader?: string
  /**
   * Offers a record, in position order per log. Return false if there is no capacity: the log then continues from this record after
   * `resume`. QoS 0 records are offered once and cannot be finished or requeued.
   */
  offer(log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean
  /** Approximate bytes that the sink can accept now. */
  creditBytes(): number
  /** Retention deleted `lost` records in [from, to) before dispatch. */
  missed(log: LogId, from: Position, to: Position, lost: Loss): void
  failed(error: unknown): void
}

export interface ShareConsumer {
  /** Acknowledges a record. May be called from within `offer`. */
  finish(log: LogId, position: Position): void
  /** Offers these records again, in order and before new ones. Finished records are skipped. */
  requeue(log: LogId, positions: readonly Position[]): void
  /** Requeues a record that was finished on dispatch, but has not reached the member. */
  reopen(log: LogId, position: Position): void
  /** Signals that the sink has capacity again. */
  resume(): void
  /** Exact current progress in the logs that the filter covers, optionally limited to `logs`. */
  progress(logs?: Iterable<LogId>): readonly ShareProgress[]
  close(): void
}

export interface ShareClient {
  /**
   * Opens a group's consumer. Logs in `progress` continue from there after the first `resume`, other logs start at their end, and
   * future logs at their beginning. Once it resolves, every new publish reaches the group.
   */
  openShare(filter: string, sink: ShareSink, progress: readonly ShareProgress[]): Promise<ShareConsumer>
}
