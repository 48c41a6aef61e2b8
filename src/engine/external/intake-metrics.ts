// SPDX-License-Identifier: Apache-2.0
// The metrics of uploads to external stores.
import type { Counter, Histogram, Metrics } from '#base/port/metrics'

const DURATION_BUCKETS_SECONDS = [0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]

export interface IntakeMetrics {
  readonly puts: Counter
  readonly uploadedBytes: Counter
  readonly uploadSeconds: Histogram
  readonly failedUploads: Counter
  readonly rejectedBatches: Counter
}

export function createIntakeMetrics(metrics: Metrics, waitingBytes: () => number): IntakeMetrics {
  metrics.gauge('robustmq_external_waiting_bytes', 'Bytes of batches for external topics that are not acknowledged yet.', waitingBytes)
  return {
    puts: metrics.counter('robustmq_external_puts_total', 'Attempts to write an intake object to an external store.'),
    uploadedBytes: metrics.counter('robustmq_external_uploaded_bytes_total', 'Bytes of the intake objects that were stored.'),
    uploadSeconds: metrics.histogram(
      'robustmq_external_upload_duration_seconds',
      'Time to store an intake object, including retries.',
      DURATION_BUCKETS_SECONDS,
    ),
    failedUploads: metrics.counter('robustmq_external_failed_uploads_total', 'Intake objects that could not be stored in time.'),
    rejectedBatches: metrics.counter(
      'robustmq_external_rejected_batches_total',
      'Batches that were rejected while they waited for an upload.',
    ),
  }
}
