// SPDX-License-Identifier: Apache-2.0
// The retention and timestamp index of each partition that is stored on this node.

import type { Kv } from '#base/port/kv'
import { isInternalTopic } from '#base/topic-filter'
import type { LogId, PartitionName } from '#contract/client/engine-client'
import type { PartitionRetentionPolicy, RetentionLookup } from '#contract/client/partition-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { TenantId } from '#contract/record/tenant'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { SegmentStore } from '../log/maintenance/segment-retention.ts'
import type { UnreadRuns } from '../log/maintenance/unread-runs.ts'
import { TimestampIndex } from '../log/search/timestamp-index.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { StripeMetrics } from '../log/stripe-metrics.ts'
import { PartitionRetention } from './partition-retention.ts'
import { WalExit } from './wal-exit.ts'

export interface LocalPartition {
  readonly tenant: TenantId
  readonly topic: string
  readonly machine: StripeMachine
  /** Returns the partition's current retention policy. */
  readonly policy: () => PartitionRetentionPolicy | undefined
  readonly retention: PartitionRetention
  readonly times: TimestampIndex
  readonly files: SegmentStore
  readonly walExit: WalExit | undefined
}

export class PartitionRegistry {
  readonly #kv: Kv
  readonly #settingsOf: (tenant: TenantId) => TopicResolver | undefined
  readonly #unreadOf: (machine: StripeMachine) => UnreadRuns
  readonly #partitions = new Map<LogId, LocalPartition>()
  readonly #lookups = new Map<TenantId, Map<string, RetentionLookup>>()

  /** `settingsOf` returns undefined until a tenant's topic settings are loaded. */
  constructor(kv: Kv, settingsOf: (tenant: TenantId) => TopicResolver | undefined, unreadOf: (machine: StripeMachine) => UnreadRuns) {
    this.#kv = kv
    this.#unreadOf = unreadOf
    this.#settingsOf = settingsOf
  }

  setRetentionLookup(tenant: TenantId, lookup: RetentionLookup, owner: string): void {
    this.#lookups.set(tenant, (this.#lookups.get(tenant) ?? new Map<string, RetentionLookup>()).set(owner, lookup))
  }

  dropRetentionLookups(tenant: TenantId): void {
    this.#lookups.delete(tenant)
  }

  policyFor(tenant: TenantId, partition: PartitionName): PartitionRetentionPolicy | undefined {
    let policy: PartitionRetentionPolicy | undefined
    for (const lookup of this.#lookups.get(tenant)?.values() ?? []) policy ??= lookup(partition)
    return policy
  }

  add(tenant: TenantId, stripe: Stripe, partition: PartitionName, files: SegmentStore, metrics: StripeMetrics): PartitionRetention {
    const times = new TimestampIndex(stripe.machine, this.#kv)
    const policy = (): PartitionRetentionPolicy | undefined => this.policyFor(tenant, partition)
    const retention = new PartitionRetention(stripe, { files, times, metrics, policy, unread: this.#unreadOf(stripe.machine) })
    const mayLeave = (): boolean => {
      const settings = this.#settingsOf(tenant)?.resolve(partition.topic)
      return settings !== undefined && settings.own('storage') !== 'rocksdb'
    }
    const walExit = files.wal && new WalExit(stripe.machine, files.wal, mayLeave)
    this.#partitions.set(stripe.machine.log, {
      tenant,
      topic: partition.topic,
      machine: stripe.machine,
      policy,
      retention,
      times,
      files,
      walExit,
    })
    return retention
  }

  remove(log: LogId): void {
    this.#partitions.delete(log)
  }

  all(): readonly LocalPartition[] {
    return [...this.#partitions.values()]
  }

  /** The sizes of the Kafka partitions that low disk space does not shorten. */
  keptSizes(): readonly { readonly tenant: TenantId; readonly topic: string; readonly bytes: number }[] {
    const kept = this.all().filter(({ topic, retention }) => !isInternalTopic(topic) && !retention.mayLose && !retention.isArchived)
    return kept.flatMap(({ tenant, topic, machine }) =>
      machine.stored?.writer.totalBytes ? { tenant, topic, bytes: this.bytesOf(machine.log) } : [],
    )
  }

  onCommitted(log: LogId, batch: RecordBatch): void {
    const partition = this.#partitions.get(log)
    if (batch.hasPacked) partition?.times.add(batch)
    partition?.walExit?.onCommitted(batch)
  }

  walExitOf(log: LogId): WalExit | undefined {
    return this.#partitions.get(log)?.walExit
  }

  retentionOf(log: LogId): PartitionRetention | undefined {
    return this.#partitions.get(log)?.retention
  }

  policyOf(log: LogId): PartitionRetentionPolicy | undefined {
    return this.#partitions.get(log)?.policy()
  }

  timesOf(log: LogId): TimestampIndex | undefined {
    return this.#partitions.get(log)?.times
  }

  /** The size of the partition's files, or of its records if the key-value store holds more of them. */
  bytesOf(log: LogId): number {
    const { files, machine } = this.#partitions.get(log) ?? {}
    return Math.max(files?.pressure().bytes ?? 0, machine?.stored?.writer.totalBytes ?? 0)
  }
}
