// SPDX-License-Identifier: Apache-2.0
// The topic interface used by produce, fetch and the group coordinator.
import type { LogId, PartitionName } from '#contract/client/engine-client'
import type { PartitionClient, PartitionOffsets } from '#contract/client/partition-client'
import type { SharedLayout, SharedPartitionClient } from '#contract/client/shared-partition-client'

export const EXTERNAL_NOT_COMPACTED = 'a topic with storage = "external" cannot be compacted, because the nodes do not have its keys'

/** The topic from which lag monitors read committed offsets. It is served from memory, and has no log. */
export const OFFSETS_TOPIC = Object.freeze({ name: '__consumer_offsets', id: Buffer.from('consumer_offsets').toString('hex') })
export const OFFSETS_TOPIC_USE = `'${OFFSETS_TOPIC.name}' is generated from the groups' offsets, and can only be read by Kafka consumers`

/** The reason for refusing a feature on a topic with shared partitions. */
export const notForShared = (feature: string): string =>
  `a topic with robustmq.model=shared does not support ${feature}; create it with robustmq.model=independent`

export const notInMemory = (feature: string): string => `a topic with robustmq.storage=memory does not support ${feature}`

/** The reason for refusing a feature that needs a stored log for each partition. Undefined if the topic has such logs. */
export function unsupportedIn({ shared, isInMemory }: Pick<KafkaTopic, 'shared' | 'isInMemory'>, feature: string): string | undefined {
  if (isInMemory) return notInMemory(feature)
  return shared === undefined ? undefined : notForShared(feature)
}

/** The topic configs that apply to produced batches. */
export interface ProduceRules {
  readonly batchBytesMax: number
  /** The limit on each record of a compressed batch, without its length field. */
  readonly decompressedBytesMax?: number
  /** Compressed records are not validated. */
  readonly trustsCompressed?: boolean
  /** Every message has a key. */
  readonly isCompacted: boolean
  /** message.timestamp.type is LogAppendTime. */
  readonly hasAppendTime: boolean
  /** How far a message's timestamp may be from the time of its arrival. */
  readonly timestampBounds?: { readonly beforeMs: number; readonly afterMs: number }
  /** The topic's own `retention.ms`, if it is in force. */
  readonly retentionMs?: number
}

/** Only a `TopicWriter` writes an unfinished topic. Clients can read a 'read-only' one, and find only the name of a 'hidden' one taken. */
export type Unfinished = 'hidden' | 'read-only'

/** The mirror that has created a topic. It stays recorded after the promotion. */
export interface MirrorOrigin {
  /** The connector's name. */
  readonly name: string
  /** The topic's id in the source, or NO_UUID if that has no ids. */
  readonly sourceId: string
  /** The partitions whose source has lost records that were copied. */
  readonly diverged?: readonly number[]
}

export const readOnlyCopy = (name: string): string => `'${name}' follows the source of its mirror until robustmq ctl connectors promote`

export interface KafkaTopic {
  readonly name: string
  /** 32 hexadecimal digits, never used again. */
  readonly id: string
  readonly partitionCount: number
  /** Set for a view: the MQTT filter it exposes. A view is read-only, and its partitions are the logs of those topics. */
  readonly filter: string | undefined
  /** Set for a view: the partitions from this one on can have taken topics over from others. */
  readonly firstAddedPartition?: number
  /** Set if the partitions share their logs. Their offsets then differ from the logs' positions. */
  readonly shared?: SharedLayout | undefined
  /** Set if each partition is only in the memory of one broker, its home. Other brokers have no log for it. */
  readonly isInMemory?: boolean
  /** Set for `OFFSETS_TOPIC`. */
  readonly isInternal?: boolean
  readonly unfinished?: Unfinished | undefined
  readonly rules: ProduceRules
}

/** This node's eventually consistent topic cache. */
export interface KafkaTopics {
  byName(name: string): KafkaTopic | undefined
  byId(id: string): KafkaTopic | undefined
  /** Sorted by name. Omits `OFFSETS_TOPIC`, which stores nothing. */
  all(): readonly KafkaTopic[]
  /** Resolves once the cache reflects all earlier changes. Call before reporting a topic as unknown. Rejects with a retriable code. */
  upToDate(): Promise<void>
  /** Calls `changed` after topics are created, expanded or deleted. */
  watch(changed: (removed: readonly KafkaTopic[]) => void): void
  /**
   * Undefined for a partition that nothing was produced to yet, as far as this node knows: it is empty.
   * A memory partition has a log only at its home, and the id means nothing to other processes.
   */
  logOf(topic: KafkaTopic, partition: number): LogId | undefined
  /** Gets or creates a partition's log; not for views. Rejects with a retriable code. */
  createLog(topic: KafkaTopic, partition: number): Promise<LogId>
}

export const partitionOf = ({ name, id }: KafkaTopic, index: number): PartitionName => ({ topic: name, topicId: id, index })

/** The part of the engine that knows the offsets of partitions. */
export type OffsetSource = Pick<PartitionClient, 'offsetsOf'> & { readonly shared: Pick<SharedPartitionClient, 'offsetsOf'> }

const EMPTY: PartitionOffsets = Object.freeze({ first: 0, stableEnd: 0, end: 0 })

/** A partition's offsets as this node knows them. Those of a view are the bounds of its log. */
export function offsetsOf(partitions: OffsetSource, topic: KafkaTopic, index: number, log: LogId | undefined): PartitionOffsets {
  if (log === undefined) return EMPTY
  return topic.shared === undefined ? partitions.offsetsOf(log) : partitions.shared.offsetsOf(log, partitionOf(topic, index))
}

/** Whether the partition is in memory, and this process is not its home. */
export const isHostedElsewhere = (topics: Pick<KafkaTopics, 'logOf'>, topic: KafkaTopic, index: number): boolean =>
  topic.isInMemory === true && topics.logOf(topic, index) === undefined

export const hasPartition = (topic: KafkaTopic | undefined, index: number): topic is KafkaTopic =>
  topic !== undefined && index >= 0 && index < topic.partitionCount
