// SPDX-License-Identifier: Apache-2.0
// How much is kept of each partition. Neither the limits of the node nor those of `[[topic]]` tables apply (D-812).
import type { LogId, PartitionName } from '#contract/client/engine-client'
import type { PartitionKeeping } from '#contract/client/partition-client'
import type { SegmentStore } from '../../log/segment-retention.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMetrics } from '../../log/stripe-metrics.ts'
import { PartitionRetention } from './partition-retention.ts'

export class PartitionCare {
  readonly #metrics: StripeMetrics
  /** Of the partitions that have files on this node. */
  readonly #retentions = new Map<LogId, PartitionRetention>()
  #keeping: (partition: PartitionName) => PartitionKeeping | undefined = () => undefined

  /** `metrics`: of the logs of type segment. */
  constructor(metrics: StripeMetrics) {
    this.#metrics = metrics
  }

  keepBy(keeping: (partition: PartitionName) => PartitionKeeping | undefined): void {
    this.#keeping = keeping
  }

  add(stripe: Stripe, partition: PartitionName, files: SegmentStore): PartitionRetention {
    const retention = new PartitionRetention(stripe, files, () => this.#keeping(partition), this.#metrics)
    this.#retentions.set(stripe.machine.log, retention)
    return retention
  }

  remove(log: LogId): void {
    this.#retentions.delete(log)
  }

  /** Undefined for a log that is no partition, or has no files here. */
  retentionOf(log: LogId): PartitionRetention | undefined {
    return this.#retentions.get(log)
  }

  bytesOf(log: LogId): number {
    return this.#retentions.get(log)?.files.pressure().bytes ?? 0
  }
}
