// SPDX-License-Identifier: Apache-2.0
// The metrics that the logs of one storage type share. Their names are declared in engine-metrics.ts.
import type { Counter, Histogram } from '#base/port/metrics'
import type { PlanCounters } from './read/catch-up-reader.ts'

export interface StripeMetrics {
  readonly appendedRecords: Counter
  readonly appendedBytes: Counter
  /** The time from a batch's proposal to its commit. */
  readonly appendSeconds: Histogram
  readonly batchRecords: Histogram
  readonly batchBytes: Histogram
  /** Records that were not appended because their sequence was known. */
  readonly duplicates: Counter
  readonly plans: PlanCounters
  readonly retentionRecords: Counter
  readonly retentionBytes: Counter
}
