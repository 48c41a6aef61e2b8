// SPDX-License-Identifier: Apache-2.0
// The shard abstraction. A shard is an ordered sequence of records with a name: an MQTT topic, a Kafka partition, an AMQP queue.
// Shards live in logs, many in one or each in its own; every backend offers its logs through this port.
//
// A backend must guarantee the following (checked by test/suite/shard-store.ts):
//   - Order. A shard is in one log at a time. Positions of a log are dense, from 0, given in the order of the appends, and never given twice.
//   - Durability. An append is answered 'appended' once the batch can't be lost any more, as far as the storage type promises anything; 'rejected' only when it is
//     certainly not stored; else 'unknown'. The answer comes once, and never before `append` has returned. What is in `extent` and `read` is committed.
//   - The tail. Every committed batch with a topic that is registered is handed to the sink, in order, before its append is answered or while `liveEnd` has not passed it. Between two reads at the end and
//     the sink nothing is lost: `atEnd` is true only as of the turn in which the read resolves.
//   - Dynamic logs. A dedicated log is in `logs` and `describe` from the moment in which `logOf` has named it; it begins at 0, and whoever registered a matching filter
//     before is handed all of it. A backend of several nodes may name it by a provisional number, which only publishers use, and show it when all agree on the real one. One that has been removed reads as if it were empty, rejects appends as 'removed', and its number is not used again.
//   - Sequences. A record whose (publisher, sequence) is known is not stored again until it is released. Records and sequences become durable together.
//   - Bytes. Batches are stored as they come: only base position, append time and term are stamped. Those from outside are verified by their CRC before they are handed on.
//   - Errors. Corruption rejects with dataDamaged, an unreachable store with one of the codes that may be retried. What retention has removed shows in `from`.
import type {
  AppendOutcome,
  Extent,
  KeyReadRequest,
  LogDescription,
  LogId,
  LogPosition,
  Position,
  ReadRequest,
  ReadResult,
  StorageModel,
  StorageType,
  StripeLineage,
  TailSink,
} from '#contract/client/engine-client'
import type { LogIntakes } from '#contract/client/log-intake'
import type { RecordBatch } from '#contract/record/record-batch'

/** Per-publisher sequences, by which a backend deduplicates retransmitted messages. */
export interface ShardSequences {
  release(publisher: number, sequence: number, log: LogId | undefined, epoch?: number): Promise<boolean>
  forget(publishers: readonly number[]): Promise<void>
  unreleased(publisher: number): Promise<readonly { readonly sequence: number; readonly log: LogId }[]>
}

/** EngineClient implements this port and documents the contract of each method. */
export interface ShardStore extends ShardSequences, LogIntakes {
  /** Absent in a backend whose logs never split. */
  readonly lineage?: StripeLineage | undefined
  /** All current logs, sorted by id. */
  logs(): readonly LogDescription[]
  describe(log: LogId): LogDescription | undefined
  /** The log that holds a shard. */
  logOf(storage: StorageType, shard: string, model?: StorageModel): LogId
  append(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void
  abandonAppends(): void
  /** Reads a page of matching records from a position. */
  read(request: ReadRequest): Promise<ReadResult>
  /** Reads the records of a shard that have a given key. */
  readKey(request: KeyReadRequest): Promise<ReadResult>
  /** Reads the records at the given positions. */
  fetch(log: LogId, positions: readonly Position[]): Promise<readonly RecordBatch[]>
  /** As `EngineClient.positionAt`. */
  positionAt(log: LogId, timeMs: number, filter?: string): Promise<Position>
  extent(log: LogId): Extent
  /** Absent in a backend without transactions. */
  heldBack?(log: LogId): number
  /** Whether the log's only copy is on a node that is down. */
  isUnavailable?(log: LogId): boolean
  /** Whether the log's payloads are in an external store. */
  isExternal?(log: LogId): boolean
  /** Absent in a backend whose extents never lag. */
  refreshExtents?(logs: readonly LogId[]): Promise<readonly LogId[]>
  /** Absent in a backend that must be polled. */
  onceGrown?(listener: () => void): void
  /** Absent in a backend without origin marks. */
  forgetOrigins?(publisher: number): Promise<void>
  attach(sink: TailSink): void
  register(filter: string): Promise<readonly LogPosition[]>
  deregister(filter: string): void
  /** A backend without a retained view of its own resolves at once. */
  retainedUpTo(log: LogId, position: Position): Promise<void>
}
