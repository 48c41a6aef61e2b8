// SPDX-License-Identifier: Apache-2.0
// What one tenant's messaging stack gets of the engine.

import type { ReaderBacklog } from '#contract/client/cluster/disk-pressure'
import type { LogLocation } from '#contract/client/cluster/replica-directory'
import type { LocalTopics } from '#contract/client/directory/topic-directory'
import type { EngineClient, LogId, StorageType } from '#contract/client/engine-client'
import type { HandoverClient } from '#contract/client/handover-client'
import type { LogIntakes } from '#contract/client/log-intake'
import type { PartitionClient } from '#contract/client/partition-client'
import type { QueueClient } from '#contract/client/queue-client'
import type { RangeQueueClient } from '#contract/client/range-queue-client'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import type { ShareClient } from '#contract/client/share-client'
import type { ScopedLifetime, SizeScope } from '#contract/topic/lifetime'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { TopicPlace } from '../topic/topic-locator.ts'

/** The logs of one tenant. Every method treats another tenant's log like one that does not exist. */
export interface MessagingEngine extends EngineClient, ShareClient, LogIntakes {
  readonly topics: LocalTopics
  readonly handover: HandoverClient
  readonly partitions: PartitionClient
  readonly queues: QueueClient
  readonly rangeQueues: RangeQueueClient
  /** Whether a connected client of any node, or a shared subscription, wants the topic. */
  hasSubscribers(topic: string): boolean
  /** The logs of a topic or filter, for operators. */
  locate(filter: string, place: TopicPlace): Promise<readonly LogLocation[]>
  /** How long these size limits let a topic's new messages live, in each of its logs. Rejects with notReady if a log does not answer. */
  lifetimesOf(topic: string, place: TopicPlace | 'partitions', scopes: readonly SizeScope[]): Promise<readonly ScopedLifetime[]>
  /**
   * Deletes a topic's stored records, and its dedicated log unless that has unreleased sequences. Concurrent appends may survive. False
   * if no log has the topic.
   */
  removeTopic(storage: StorageType, topic: string): Promise<boolean>
  /** Logs whose local replica is partial. */
  partialLogs(): readonly LogId[]
  /** Until this call, all the tenant's records count as still needed. */
  setHoldSource(source: RetentionHoldSource): void
  /** A new durable reader starts in the past. This node's cached holds then cover the filter, until a later survey includes the reader. */
  expectReader(filter: string): void
  /** What the tenant's readers hold on this node's disk, the largest first. `default` gets those of all tenants. */
  unreadBacklogs(): Promise<readonly ReaderBacklog[]>
  /** Sets the topic settings, which outlast a view. Call it before the broker places its topics. */
  setTopics(topics: TopicResolver): void
}

export interface TenantEngine extends MessagingEngine {
  /**
   * Drops everything that was registered through the view, and the tenant's in-memory log. The view then accepts no appends and creates
   * no logs. Idempotent.
   */
  close(): void
}
