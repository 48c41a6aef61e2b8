// SPDX-License-Identifier: Apache-2.0
// Manages partition logs for protocols that address logs directly, such as Kafka. Appends and reads go through EngineClient.
// A packed record is a producer's batch, stored as one record in its protocol's format. It takes one position (offset) per message.

import type { Sliced } from '#base/async/slicer'
import type { RecordBatch } from '../record/record-batch.ts'
import type { ChangedFactor } from './cluster/placement-admin.ts'
import type { LogId, PartitionName, Position } from './engine-client.ts'
import type { LastProduced, PartitionOffsets } from './partition-state.ts'
import type { SharedPartitionClient } from './shared-partition-client.ts'

export type { LastProduced, PartitionOffsets }

/** A partition's retention, which replaces the node's and `[[topic]]` limits. */
export interface PartitionRetentionPolicy {
  /** 0 for no limit. */
  readonly maxAgeMs: number
  /** The newest records with at least this much payload stay. 0 for no limit, and 1 to keep nothing. */
  readonly maxBytes: number
  /** Set for compacted topics. */
  readonly compaction?: Compaction | undefined
  /** `maxAgeMs` is the node's default, which spares the records that a durable reader is owed. */
  readonly sparesUnread?: boolean
  /** Low disk space causes backpressure, and removes no record that is within the limits. */
  readonly keepsOnLowDisk?: boolean
  /** Replaces the replica count that the log was created with. */
  readonly factor?: ChangedFactor
}

export type RetentionLookup = (partition: PartitionName) => PartitionRetentionPolicy | undefined

export interface Compaction {
  /** The newest messages form the active segment, which is not compacted until it has reached this age or this size. */
  readonly segmentMs: number
  readonly segmentBytes: number
  /** Minimum age before a message may be compacted. */
  readonly lagMinMs: number
  /** Forces compaction once an uncompacted message reaches this age. No limit by default. */
  readonly lagMaxMs?: number
  /** How long a tombstone is kept after the earlier messages with its key were removed. */
  readonly tombstoneMs: number
  /** Fraction of uncompacted bytes, from 0 to 1, that triggers compaction. */
  readonly dirtyRatioMin: number
}

/** This node's view of a log's leader and replicas. */
export interface LogReplicaSet {
  /** Undefined while none is known. */
  readonly leader: number | undefined
  /** Voters only. */
  readonly replicas: readonly number[]
  /** Members that are down or behind. Known to the leader, and with a delay to nodes that have a zone. */
  readonly lagging?: readonly number[]
}

/** The fencing tokens of a transaction. A higher producer epoch wins; within one producer epoch, the higher coordinator epoch does. */
export interface TransactionOwner {
  /** As in `PackedFields`. */
  readonly producer: number
  readonly epoch: number
  /** Rises by one from a transaction's begin to its marker, and again to the next begin, so that delayed duplicates are refused. */
  readonly coordinatorEpoch: number
}

/** An `epoch` above that of the transaction also fences the producer's earlier epochs (KIP-890). */
export interface TransactionMarker extends TransactionOwner {
  readonly isCommit: boolean
}

/**
 * 'producer-epoch': the log has seen a later epoch of the producer. 'coordinator-epoch': it has seen a later coordinator epoch.
 * 'limit': it has too many open transactions to begin another. 'removed': it no longer exists.
 */
export type TransactionOutcome = 'done' | 'producer-epoch' | 'coordinator-epoch' | 'limit' | 'removed'

export interface OpenTransaction extends TransactionOwner {
  readonly log: LogId
  /** The position of its first record; undefined while it has none. */
  readonly first: Position | undefined
  /** When it began in this log, in ms since 1970. */
  readonly sinceMs: number
}

/** A message key, `bytes[start, end)`. Valid only during the callback. */
export interface MessageKey {
  readonly bytes: Buffer
  readonly start: number
  readonly end: number
}

/** Whether compaction keeps a message. `delta` is its offset within the packed record. */
export type KeepsMessage = (delta: number, key: MessageKey | undefined, isTombstone: boolean) => boolean

/** A packed record after compaction. Surviving messages keep their positions. */
export type Remainder = 'all' | 'none' | { readonly payload: Buffer; readonly newestMs: number }

/** The messages of a packed record at positions in [from, to), in batches small enough to deliver without a pause. */
export interface Unpacked {
  readonly from: Position
  readonly to: Position
  /** Each batch has the packed record's base position, time and term. */
  readonly batches: readonly RecordBatch[]
}

/** A codec for packed records, supplied by the protocol that owns the format. */
export interface PackedFormat {
  /**
   * Unpacks a range that includes `position` from a batch that is one packed record: the whole record, unless it is unusually large. Unreadable messages are
   * left out, counted and logged.
   */
  unpack(log: LogId, batch: RecordBatch, position: Position): Sliced<Unpacked>
  /** Filters a payload's messages through `keeps`, in order. An unreadable payload is kept whole. */
  compact(payload: Buffer, keeps: KeepsMessage): Sliced<Remainder>
  /** The payload of the packed record that ends a transaction. */
  encodeMarker(marker: TransactionMarker, timeMs: number): Buffer
}

/** A partition that only this process has, in memory. Its log takes appends, reads and queries, but no list or filter includes it. */
export interface MemoryPartition {
  readonly log: LogId
  /** Drops the log and its records, and notifies the watchers. Resolves with its end once the appends in flight have settled. Call once. */
  readonly close: () => Promise<Position>
}

export interface PartitionClient {
  /** The partitions that have no log of their own. The retention lookups and the methods that take any log apply to them too. */
  readonly shared: SharedPartitionClient
  /** Undefined until this node knows the log, which is created on the first append. */
  find(partition: PartitionName): LogId | undefined
  /**
   * Creates the log if necessary and resolves once this node can append. `replicas` is 1, 3, 5 or undefined for the default.
   * Rejections are retriable.
   */
  create(partition: PartitionName, replicas: number | undefined): Promise<LogId>
  /** Opens an empty log that begins at `start`. Retention applies to it, and `engine.memory_bytes` evicts its oldest records. */
  openInMemory(partition: PartitionName, start: Position): Promise<MemoryPartition>
  /** Deletes the partition's log on all nodes. Idempotent. */
  remove(partition: PartitionName): Promise<void>
  /** Sets a lookup that each retention pass uses, replacing that of the same `owner`. A partition that no lookup knows keeps everything. */
  setRetentionLookup(lookup: RetentionLookup, owner?: string): void
  /** Works for any durable log. */
  replicaSetOf(log: LogId): LogReplicaSet
  /** Approximate size of a partition on this node's disk, or in its memory. */
  bytesOf(log: LogId): number
  /** Rejects with notReady if no replica is reachable. */
  producersOf(log: LogId): Promise<readonly LastProduced[]>
  /** Unlike `EngineClient.extent`, includes the records of open transactions. Works for any log. */
  offsetsOf(log: LogId): PartitionOffsets
  /**
   * Lets the producer append transactional records until `endTransaction`, and aborts an earlier transaction that was left open.
   * Every member of the cluster must support transactions. Idempotent; a rejection is retriable and leaves the outcome unknown.
   */
  beginTransaction(log: LogId, producer: number, epoch: number, coordinatorEpoch: number): Promise<TransactionOutcome>
  /** Appends the marker if the producer has an open transaction, and records the epochs in any case. Rejects like `beginTransaction`. */
  endTransaction(log: LogId, marker: TransactionMarker): Promise<TransactionOutcome>
  /** The open transactions of the partitions that this node leads. */
  openTransactions(): readonly OpenTransaction[]
  /**
   * A read barrier: resolves once this node knows all existing logs and has everything committed to `logs` before the call. Rejects
   * with notReady after a few seconds.
   */
  catchUp(logs: readonly LogId[]): Promise<void>
  /** Registers a listener, which is called synchronously when a durable log grows or is removed. */
  watch(grown: (log: LogId) => void): void
  /** Requests that the listeners are called without delay for the next growth of a log, even if other nodes host it. */
  expectGrowth(log: LogId): void
  /** Makes a log that has never had a record start at `position`. Leaves any other as it is. Rejections are retriable. */
  startAt(log: LogId, position: Position): Promise<void>
  /** Deletes the records before `position`, at most the log's end, on all replicas. Resolves once this node's `extent` shows it. */
  trim(log: LogId, position: Position): Promise<void>
  /**
   * First position of the first packed record whose `newestMs` is not before `timeMs`; undefined when there is none. For Infinity, of the
   * first one with the highest `newestMs`. Records that end at or before `from` do not count.
   */
  packedAt(log: LogId, timeMs: number, from?: Position): Promise<Position | undefined>
  /** The position after the last stored record that matches `filter`, or undefined. Repeated calls are cheap. */
  endOfMatching(log: LogId, filter: string): Promise<Position | undefined>
}
