// SPDX-License-Identifier: Apache-2.0
// The storage engine's interface to brokers: append, live delivery and reads of record batches.
import type { RecordBatch } from '../record/record-batch.ts'
import type { TenantId } from '../record/tenant.ts'
import type { Loss } from './loss.ts'

/** Identity of a log. Stripes are numbered densely from 0, independent logs after them; the number of a log that was removed is not used again. */
export type LogId = number
/**
 * Ids from here on are process-local aliases. In a cluster, `logOf` returns one so that publishers need not wait for consensus on a
 * new log's id. Consumers see only the real id.
 */
export const PROVISIONAL_LOGS: LogId = 2 ** 30
/** Dense, from 0, one for each record of a log. */
export type Position = number

export type StorageType = 'memory' | 'rocksdb' | 'segment'

/** 'shared': many topics in one log, a stripe. 'independent': a log of its own for one topic. */
export type StorageModel = 'shared' | 'independent'

/** Identifies one partition of a topic. */
export interface PartitionName {
  readonly topic: string
  /** 32 hex digits, never reused, so a recreated topic gets new logs. */
  readonly topicId: string
  /** From 0. */
  readonly index: number
}

export interface LogDescription {
  readonly id: LogId
  readonly storage: StorageType
  readonly model: StorageModel
  /** Absent for the default tenant. */
  readonly tenant?: TenantId
  /** Set for an independent log. */
  readonly topic?: string
  /** Set for a partition. */
  readonly partition?: PartitionName
  /** The key of a stripe's set, unless that is the initial one. The next four fields are set for every stripe that is created later. */
  readonly set?: string
  readonly replicas?: number
  readonly copies?: 1 | undefined
  readonly archive?: string | undefined
  /** Zero-based index within the set. */
  readonly index?: number
  /** See `StripeSet`. */
  readonly orderBy?: readonly number[] | undefined
  /** Set for a queue log, which only `QueueClient` uses. `logs` omits it, and no filter matches its records. */
  readonly holdsQueues?: true
  /** Set for a log that partitions share. Readers treat it as a stripe, but no topic is routed to it. It has `replicas` and `copies`. */
  readonly holdsPartitions?: true
}

/** 'appended' means committed: fsynced on a quorum, with retained values stored. */
export type AppendOutcome =
  /** `positions` has that of each record, if a split or a handover has divided the batch between logs. */
  | { readonly kind: 'appended'; readonly basePosition: Position; readonly positions?: readonly Position[] }
  /** Definitely not stored. 'too-large' and 'limit' are not retriable. `problem` may explain the reason. */
  | { readonly kind: 'rejected'; readonly reason: 'busy' | 'stopping' | 'too-large' | 'limit' | 'removed'; readonly problem?: string }
  /**
   * An idempotent producer's record was not stored. 'sequence': there is a gap, or the record predates the deduplication window. It is
   * also the reason for a copied record that does not belong at the log's end.
   * 'producer-epoch': the producer was fenced. 'transaction-state': a transactional record outside a transaction, or the reverse.
   */
  | { readonly kind: 'rejected'; readonly reason: 'sequence' | 'producer-epoch' | 'transaction-state'; readonly problem?: undefined }
  /** The payload failed schema validation before it reached a log. */
  | { readonly kind: 'rejected'; readonly reason: 'invalid'; readonly problem: string }
  /** May or may not become committed. */
  | { readonly kind: 'unknown' }

/** A log's end when an interest took effect. Delivery starts here. */
export interface LogPosition {
  readonly log: LogId
  readonly position: Position
  /**
   * True while the log has not answered since the interest took effect. `position` is then a lower bound. It rises in place, before any
   * record of the log is read or delivered, so keep this object instead of a copy.
   */
  readonly isPending?: boolean
}

export interface ReadRequest {
  readonly log: LogId
  readonly from: Position
  /** Records matching any filter are returned. Matchers are cached by array identity, so never modify the array. */
  readonly filters: readonly string[]
  /** Soft size limit. At least one record is returned if any exists. */
  readonly bytesMax: number
  /** Soft limit on the record count. */
  readonly recordsMax?: number
  /**
   * Returns packed records whole, even if `from` lies inside one, including markers and the records of open and aborted transactions.
   * With 'stable', the read stops at the last stable offset and reports `aborted`. All other reads return only committed messages.
   */
  readonly asStored?: boolean | 'stable'
  /** Includes the messages that a rescue has put back. For queries: no subscriber may get them again. */
  readonly withHistory?: boolean | undefined
  /** Names the consumer in reports of corruption that blocks it. */
  readonly reader?: string | undefined
}

/** Selects a topic's records by key. */
export interface KeyReadRequest {
  readonly log: LogId
  readonly topic: string
  readonly key: Buffer
  readonly from: Position
  /** As in ReadRequest. */
  readonly bytesMax: number
}

/** The producer's transactional records from `first` up to its abort marker at `last`. */
export interface AbortedTransaction {
  readonly producer: number
  readonly first: Position
  readonly last: Position
}

export interface ReadResult {
  /** Matching records in order of position; a batch may have gaps. */
  readonly batches: readonly RecordBatch[]
  /** The position to resume from. Everything before it was scanned. */
  readonly next: Position
  /** `next` is the end of the log as of now. */
  readonly atEnd: boolean
  /** Where the read actually started. Greater than the requested `from` if retention deleted matching records. */
  readonly from: Position
  /** The records lost before `from`; absent if only the positions are known. */
  readonly lost?: Loss
  /** Known matching records in [from, next) that per-topic retention deleted. Absent for none. */
  readonly removed?: number
  /** Set if `removed` is an upper bound, which includes records of unknown topics. */
  readonly isRemovedAtMost?: boolean
  /** The aborted transactions that overlap a 'stable' read. Absent for none. */
  readonly aborted?: readonly AbortedTransaction[]
}

export interface Extent {
  /** The first position kept. */
  readonly first: Position
  /** For consumers, a partition ends at the first record of its oldest open transaction. */
  readonly end: Position
  /** Set while live delivery waits for external payloads. The sink has yet to get the records from here on, so no cursor may pass it. */
  readonly liveEnd?: Position
}

/**
 * 'current' includes everything committed before the call. 'stale' is the last that this node heard of a log that did not answer in time,
 * and 'unknown' means that it knows no record of such a log.
 */
export type ConfirmedExtent =
  | { readonly kind: 'current' | 'stale'; readonly first: Position; readonly end: Position }
  | { readonly kind: 'unknown' | 'removed' }

/** A broker's side of the delivery path. Called synchronously, in order of position for each log. */
export interface TailSink {
  /**
   * A committed batch of which at least one topic matches a registered filter. A late batch has waited for external payloads, so it may
   * precede the start of a subscription.
   */
  onCommitted(log: LogId, batch: RecordBatch, isLate?: boolean): void
  /**
   * The records from `from` to the current end were not delivered, because the replica installed a snapshot or the feed fell behind.
   * The sink reads them from the log.
   */
  onSkipped?(log: LogId, from: Position): void
  /**
   * The packed records from `from` to the current end of a partition were held back by a transaction, or too costly to unpack
   * synchronously. The sink reads them from the log.
   */
  onDeferred?(log: LogId, from: Position, topics: readonly string[]): void
  /** Whether deferred records are still being delivered. Later ones are then deferred too, to keep their order. */
  hasDeferred?(log: LogId): boolean
}

export interface StripeOrigin {
  readonly parent: LogId
  /** The parent's end at the split. Infinity until this node knows that the split is complete. */
  readonly position: Position
  /** Added to the child's positions in replay offsets, which rise within a topic. */
  readonly offsetBase: number
}

export interface ReaderPositions {
  /** The reader has consumed every earlier record. Infinity for a log that it does not read. */
  position(log: LogId): Position
  filters(): readonly string[]
  /** A handover can shift the replay offsets of a whole log, so such a reader also waits while other topics are paused. */
  readonly showsOffsets?: boolean | undefined
}

/** A reader may take no record from position `from` on until it has read more of `ancestor`. */
export interface Barrier {
  readonly ancestor: LogId
  readonly from: Position
}

export interface HandoverBoundaries {
  /** A reader without a barrier in a log has none there until this changes. */
  readonly version: number
  barrierIn(log: LogId, reader: ReaderPositions): Barrier | undefined
  /** A record's replay offset. Offsets rise within a log, and within a topic across its splits and handovers. */
  offsetOf(log: LogId, position: Position): number
  /** The first position of a log with at least this offset. It can be negative. */
  positionOf(log: LogId, offset: number): Position
}

export interface StripeLineage {
  readonly boundaries: HandoverBoundaries
  /** The number of stripes per set with which the cluster began. */
  readonly initialCount: number
  /** The current number of stripes per set. */
  readonly count: number
  /** Defined for a stripe that took its topics over from another log. */
  originOf(log: LogId): StripeOrigin | undefined
  /** A short, shared pause, after which a reader that waits for this node to learn more of a parent tries again. */
  pause(): Promise<void>
  /** Calls `listener` just before a split or a handover changes the routes, while batches under the old routes can still be appended. */
  beforeRouteChange(listener: () => void): void
  afterCountChange(listener: () => void): void
  /** `list` names the consumers that cannot follow the read-order rule. While there are any, a split must be forced. */
  addUnorderedReaders(list: () => Promise<readonly string[]>): void
}

export interface EngineClient {
  readonly lineage: StripeLineage
  /** All logs of topics, sorted by id. Stripes last as long as the process; independent logs come and go. */
  logs(): readonly LogDescription[]
  /** The logs that a query for the filter must read, sorted by id. An unavailable log is listed only if it can hold a matching topic. */
  logsOf(filter: string): readonly LogDescription[]
  /** Undefined for a removed or unknown log. Such a log reads as empty and rejects appends as 'removed'. */
  describe(log: LogId): LogDescription | undefined
  /**
   * Routes a topic to its log. For 'shared', the default, only a split or a handover changes the mapping. For 'independent', a missing log is created: its id is
   * usable immediately, it starts at position 0, and appends wait for the creation. At the limit of independent logs, the shared one
   * is returned.
   */
  logOf(storage: StorageType, topic: string, model?: StorageModel): LogId
  /**
   * `done` is called exactly once, never before `append` returns. A record that repeats a publisher's unreleased sequence is
   * deduplicated and counts as appended once the original is (D14). So does a record from a stale epoch, and one whose origin
   * mark the log has.
   */
  append(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void
  /** Resolves when every node has delivered the topic's records that were appended to `log`, or after about a second. */
  whenDelivered(topic: string, log: LogId): Promise<void>
  /** Drops the appends that wait for a leader. Their publishers have failed over, and these records must not follow their newer ones. */
  abandonAppends(): void
  /**
   * Releases a publisher's sequence in `log`, or in all logs if undefined. Resolves on commit; false if no log had it. A late release
   * from an earlier connection `epoch` is ignored.
   */
  release(publisher: number, sequence: number, log: LogId | undefined, epoch?: number): Promise<boolean>
  /** Forgets all sequences of publishers whose sessions have ended. */
  forget(publishers: readonly number[]): Promise<void>
  /** Sequences that the logs remember for a publisher, not yet released. Rejects with notReady if a remote log has no leader. */
  unreleased(publisher: number): Promise<readonly UnreleasedSequence[]>
  /** Drops the origin marks of a deleted rule or link. */
  forgetOrigins(publisher: number): Promise<void>
  /** Calls `listener` once, when any stored log next grows. It runs while an entry is applied, so it should only set a timer. */
  onceGrown(listener: () => void): void
  /** Attaches the sink for live records, once per client. */
  attach(sink: TailSink): void
  /**
   * Registers interest in a filter. Once it resolves, every new publish is delivered, including those to future logs. Returns the
   * start position in each relevant log. Registrations are reference-counted; a rejected call adds none.
   */
  register(filter: string): Promise<readonly LogPosition[]>
  deregister(filter: string): void
  read(request: ReadRequest): Promise<ReadResult>
  /** Returns records in position order. Cost is proportional to the matches plus a scan of the most recent records. */
  readKey(request: KeyReadRequest): Promise<ReadResult>
  /** Fetches records by ascending positions, for redelivery. Deleted ones are omitted. */
  fetch(log: LogId, positions: readonly Position[]): Promise<readonly RecordBatch[]>
  /**
   * A position at or before every record appended since `timeMs`, or the log's end if there is none. The time index is coarse, so up
   * to 100 ms of earlier records may come first. With `filter`, only matching records count, so the archives of other topics are not read.
   */
  positionAt(log: LogId, timeMs: number, filter?: string): Promise<Position>
  /** For delivery loops. It can lag, and is empty for a log that has never answered: start positions and queries need `confirm`. */
  extent(log: LogId): Extent
  /** The number of positions after the end of the extent, which open transactions hold back. Lag and backlog figures include them. */
  heldBack(log: LogId): number
  /** Whether the log's only copy is on a node that is down, so that waiting for it is pointless. */
  isUnavailable(log: LogId): boolean
  /** Whether the log's payloads are in an external store, which can fail while the cluster is healthy. */
  isExternal(log: LogId): boolean
  /** Catches up with the catalogue and the logs, so that `extent` and reads reflect the result. Waits about a second for a silent log. */
  confirm(logs: readonly LogId[]): Promise<ReadonlyMap<LogId, ConfirmedExtent>>
  /**
   * Resolves once meta holds the retained values of all records before `position`. If the log has lost its leader, only acknowledged
   * records are awaited. With `topic`, only its records count.
   */
  retainedUpTo(log: LogId, position: Position, topic?: string): Promise<void>
}

export interface UnreleasedSequence {
  readonly sequence: number
  readonly log: LogId
  /** The record's position, negative if an ancestor has it. Usually absent unless a restore has retired the sequence. */
  readonly position?: Position | undefined
}
