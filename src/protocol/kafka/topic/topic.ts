// SPDX-License-Identifier: Apache-2.0
// Kafka topics as those see them who produce, fetch and commit offsets.
import type { LogId } from '#contract/client/engine-client'

/** Of a topic's settings, those that a produced batch has to obey. */
export interface ProduceRules {
  readonly batchBytesMax: number
  /** Compressed records are not validated. */
  readonly trustsCompressed?: boolean
  /** Every message has a key. */
  readonly isCompacted: boolean
  /** Messages get the time at which they are stored, in place of the one that their producer gave. */
  readonly hasAppendTime: boolean
}

export interface KafkaTopic {
  readonly name: string
  /** 32 hexadecimal digits, never used again. */
  readonly id: string
  readonly partitionCount: number
  /** Of a view: the MQTT filter whose stored messages it shows. Its partitions are the stripes, and nobody can produce to it. */
  readonly filter: string | undefined
  readonly rules: ProduceRules
}

/** The topics as this node knows them. A change that is made on another node is here within a moment. */
export interface KafkaTopics {
  byName(name: string): KafkaTopic | undefined
  byId(id: string): KafkaTopic | undefined
  /** By name. */
  all(): readonly KafkaTopic[]
  /** Resolves when this node knows all changes that were made before the call; to be asked before a client is told that there is no such topic. Rejects with a code that may be retried. */
  upToDate(): Promise<void>
  /** `changed` is called after topics have come, grown or gone, with those that have gone. */
  follow(changed: (removed: readonly KafkaTopic[]) => void): void
  /** Undefined for a partition that nothing was produced to yet, as far as this node knows: it is empty. */
  logOf(topic: KafkaTopic, partition: number): LogId | undefined
  /** The log of a partition that is no view; it is made when there is none. Rejects with a code that may be retried. */
  createLog(topic: KafkaTopic, partition: number): Promise<LogId>
}

export const hasPartition = (topic: KafkaTopic | undefined, index: number): topic is KafkaTopic =>
  topic !== undefined && index >= 0 && index < topic.partitionCount
