// SPDX-License-Identifier: Apache-2.0
// Partitions that share a few logs, instead of having a Raft group each. A partition is addressed by its log and its name. Its offsets
// are dense and start at 0, and are unrelated to the positions of the log, by which all other readers see the same records.
import type { PackedFields } from '../record/packed-record.ts'
import type { AppendOutcome, LogId, PartitionName, Position } from './engine-client.ts'
import type { LastProduced, PartitionOffsets } from './partition-state.ts'

export type Offset = number

/** The logs over which a topic's partitions are spread. A topic stores its layout, so that later changes of the cluster move nothing. */
export interface SharedLayout {
  /** The key of their redundancy, as for a stripe set. */
  readonly set: string
  readonly logs: number
}

export interface SharedOffsets extends PartitionOffsets {
  /** The size of the payloads from `first` on. */
  readonly bytes: number
}

/** One packed record to append. The engine keeps `payload`. */
export interface SharedAppend {
  readonly partition: PartitionName
  readonly fields: PackedFields
  readonly payload: Buffer
}

export interface SharedBatch {
  readonly offset: Offset
  readonly count: number
  /** Its original position in the log. */
  readonly position: Position
  readonly payload: Buffer
}

export interface SharedPage {
  /** The first one may begin before the requested offset. */
  readonly batches: readonly SharedBatch[]
  readonly next: Offset
}

export type SharedTopicName = Omit<PartitionName, 'index'>

/** Methods that return a promise reject with a retriable code if no replica of the log answers. */
export interface SharedPartitionClient {
  /** The layout of a topic that is created now. `replicas` is 1, 3, 5 or undefined for the default. */
  layoutOf(topic: string, replicas: number | undefined): SharedLayout
  /** Undefined until this node knows the log. Partitions whose indexes differ by `layout.logs` have the same log. */
  find(layout: SharedLayout, partition: PartitionName): LogId | undefined
  /** Creates the partition's log if necessary. */
  create(layout: SharedLayout, partition: PartitionName): Promise<LogId>
  /**
   * Appends in the order of the calls, and reports the offset as `basePosition`. `done` is called once, asynchronously, unless the result
   * is false, which means that too many bytes wait for the log. `deadlineMs` is the monotonic time until which the producer waits.
   */
  append(log: LogId, append: SharedAppend, deadlineMs: number, done: (outcome: AppendOutcome) => void): boolean
  /** As this node knows them. For a log on other nodes, that is as of the topic's last `refresh` or `catchUp`. */
  offsetsOf(log: LogId, partition: PartitionName): SharedOffsets
  /** Makes `offsetsOf` as current for a topic as `EngineClient.extent` is for the log. Undefined if it is already. */
  refresh(log: LogId, topicId: string): Promise<void> | undefined
  /** Makes `offsetsOf` reflect everything that was committed before the call. Call `PartitionClient.catchUp` for the log first. */
  catchUp(log: LogId, topicId: string): Promise<void>
  /** Registers a listener for the growth of partitions. Without arguments, any partition may have grown. */
  watch(grown: (topicId?: string, index?: number) => void): void
  /** Requests that the listeners are called for a topic's partitions during the next minute, even if other nodes host the log. */
  expectGrowth(log: LogId, topicId: string): void
  /** Reads `bytesMax` plus at most one batch, from an offset below the end that `offsetsOf` reports. */
  read(log: LogId, partition: PartitionName, from: Offset, bytesMax: number): Promise<SharedPage>
  /** Like `PartitionClient.packedAt`, in offsets. */
  packedAt(log: LogId, partition: PartitionName, timeMs: number, from?: Offset): Promise<Offset | undefined>
  /** The first offset that was appended at or after a position of the log, or the partition's end. */
  offsetAt(log: LogId, partition: PartitionName, position: Position): Promise<Offset>
  producersOf(log: LogId, partition: PartitionName): Promise<readonly LastProduced[]>
  /** Deletes the records before `offset`, at most the partition's end. Resolves once `offsetsOf` shows it. */
  trim(log: LogId, partition: PartitionName, offset: Offset): Promise<void>
  /** The topics that have partitions in this node's replicas. */
  localTopics(): readonly (SharedTopicName & { readonly log: LogId })[]
  /** Deletes a topic's partitions from a log that this node hosts, on all replicas. Idempotent. */
  removeTopic(log: LogId, topicId: string): Promise<void>
}
