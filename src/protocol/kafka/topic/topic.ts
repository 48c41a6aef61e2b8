// SPDX-License-Identifier: Apache-2.0
// The topic interface used by produce, fetch and the group coordinator.
import type { LogId } from '#contract/client/engine-client'

export const EXTERNAL_NOT_COMPACTED = 'a topic with storage = "external" cannot be compacted, because the nodes do not have its keys'

/** The topic configs that apply to produced batches. */
export interface ProduceRules {
  readonly batchBytesMax: number
  /** Compressed records are not validated. */
  readonly trustsCompressed?: boolean
  /** Every message has a key. */
  readonly isCompacted: boolean
  /** message.timestamp.type is LogAppendTime. */
  readonly hasAppendTime: boolean
}

export interface KafkaTopic {
  readonly name: string
  /** 32 hexadecimal digits, never used again. */
  readonly id: string
  readonly partitionCount: number
  /** Set for a view: the MQTT filter it exposes. A view is read-only, and its partitions are the stripes. */
  readonly filter: string | undefined
  readonly rules: ProduceRules
}

/** This node's eventually consistent topic cache. */
export interface KafkaTopics {
  byName(name: string): KafkaTopic | undefined
  byId(id: string): KafkaTopic | undefined
  /** Sorted by name. */
  all(): readonly KafkaTopic[]
  /** Resolves once the cache reflects all earlier changes. Call before reporting a topic as unknown. Rejects with a retriable code. */
  upToDate(): Promise<void>
  /** Calls `changed` after topics are created, expanded or deleted. */
  watch(changed: (removed: readonly KafkaTopic[]) => void): void
  /** Undefined for a partition that nothing was produced to yet, as far as this node knows: it is empty. */
  logOf(topic: KafkaTopic, partition: number): LogId | undefined
  /** Gets or creates a partition's log; not for views. Rejects with a retriable code. */
  createLog(topic: KafkaTopic, partition: number): Promise<LogId>
}

export const hasPartition = (topic: KafkaTopic | undefined, index: number): topic is KafkaTopic =>
  topic !== undefined && index >= 0 && index < topic.partitionCount
