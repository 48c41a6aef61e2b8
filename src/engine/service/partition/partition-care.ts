// SPDX-License-Identifier: Apache-2.0
// The retention and timestamp index of each partition that has files on this node.
import type { Kv } from '#base/port/kv'
import type { LogId, PartitionName } from '#contract/client/engine-client'
import type { PartitionKeeping } from '#contract/client/partition-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { SegmentStore } from '../../log/care/segment-retention.ts'
import { PackedTimes } from '../../log/search/packed-times.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { StripeMetrics } from '../../log/stripe-metrics.ts'
import { PartitionRetention } from './partition-retention.ts'

export interface CaredPartition {
  readonly machine: StripeMachine
  /** Returns the partition's current retention policy. */
  readonly keeping: () => PartitionKeeping | undefined
  readonly retention: PartitionRetention
  readonly times: PackedTimes
  readonly files: SegmentStore
}

export class PartitionCare {
  readonly #kv: Kv
  readonly #partitions = new Map<LogId, CaredPartition>()
  #keeping: (partition: PartitionName) => PartitionKeeping | undefined = () => undefined

  constructor(kv: Kv) {
    this.#kv = kv
  }

  keepBy(keeping: (partition: PartitionName) => PartitionKeeping | undefined): void {
    this.#keeping = keeping
  }

  add(stripe: Stripe, partition: PartitionName, files: SegmentStore, metrics: StripeMetrics): PartitionRetention {
    const times = new PackedTimes(stripe.machine, this.#kv)
    const keeping = (): PartitionKeeping | undefined => this.#keeping(partition)
    const retention = new PartitionRetention(stripe, { files, times, metrics, keeping })
    this.#partitions.set(stripe.machine.log, { machine: stripe.machine, keeping, retention, times, files })
    return retention
  }

  remove(log: LogId): void {
    this.#partitions.delete(log)
  }

  all(): readonly CaredPartition[] {
    return [...this.#partitions.values()]
  }

  onCommitted(log: LogId, batch: RecordBatch): void {
    if (batch.hasPacked) this.timesOf(log)?.note(batch)
  }

  retentionOf(log: LogId): PartitionRetention | undefined {
    return this.#partitions.get(log)?.retention
  }

  keepingOf(log: LogId): PartitionKeeping | undefined {
    return this.#partitions.get(log)?.keeping()
  }

  timesOf(log: LogId): PackedTimes | undefined {
    return this.#partitions.get(log)?.times
  }

  bytesOf(log: LogId): number {
    return this.#partitions.get(log)?.files.pressure().bytes ?? 0
  }
}
