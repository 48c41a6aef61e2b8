// SPDX-License-Identifier: Apache-2.0
// Retention holds: the records that consumers still need. Collected when disk space runs low, so that fully consumed records are
// deleted first, and when a tenant whose quota keeps unread messages exceeds the default size limit.
import type { LogId, Position } from './engine-client.ts'

export interface RetentionHoldSink {
  /** A connected consumer needs the matching records of `log` starting at `from`. */
  behind(filter: string, log: LogId, from: Position): void
  /** An offline session needs all matching records except those before its positions in `reached`. */
  offline(filter: string, reached: ReadonlyMap<LogId, Position>): void
  /** An unacknowledged record that may need redelivery. */
  inFlight(log: LogId, position: Position): void
}

export interface CachingHoldSink extends RetentionHoldSink {
  /** Adds the holds that `read` reports, but reuses those of the previous report if `inputs`, on which alone they depend, are the same. */
  cached(inputs: readonly unknown[], read: (sink: RetentionHoldSink) => Promise<void>): Promise<void>
}

/** Reports every hold. Records appended after the call starts need not be covered. */
export type RetentionHoldSource = (sink: CachingHoldSink) => Promise<void>
