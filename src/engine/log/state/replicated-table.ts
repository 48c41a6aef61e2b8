// SPDX-License-Identifier: Apache-2.0
// A replicated table is state that a log keeps beside its records, such as producer sequences or the trim position. Committed Raft
// entries change the table in memory, and its rows reach the key-value store in the same atomic write as the applied index.
//
// Applying must be deterministic and idempotent. A snapshot can pair current tables with an older Raft index, after which the replica
// replays entries that its tables already reflect. Commands therefore carry absolute values, never increments. A table whose
// commands depend on its state must skip those entries (`isReplay`), because it would judge them by a later state.
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { EntryNumber } from '../append/append-number.ts'
import type { ControlRecord } from './control-record.ts'

/** The class of a table, as listed in table-set.ts. */
export interface TableType {
  readonly prototype: ReplicatedTable
  /** The character that follows the log prefix in the table's keys. New tables take one after 't', where the scrubber covers them. */
  readonly keyKind: string
  /** The kinds of control record that the table applies. */
  readonly commandKinds: readonly number[]
  /**
   * Which restores carry the rows into a new cluster. 'never': the rows describe the old cluster's nodes. 'withRecords': restores that
   * bring back the log's local records. 'always': also a restore from archives, where the log starts without local records.
   */
  readonly restore: 'never' | 'withRecords' | 'always'
  new (log: LogId, host: TableHost): ReplicatedTable
}

/** One table of one replica. The decoders also validate what peers send: they change nothing, and throw dataDamaged on bad input. */
export interface ReplicatedTable<Row = unknown, Command = unknown> {
  /** The keys of the rows that the table keeps in memory. */
  readonly range: KvRange
  decodeRow(pair: KvPair): Row
  /** Replaces the table's content, at startup and after a snapshot is installed. The rows are in key order. */
  load(rows: readonly Row[]): void
  /** Required with `commandKinds`, as is `applyCommand`. `isForwarded`: the record is a peer's proposal and is not committed yet. */
  decodeCommand?(record: ControlRecord, isForwarded: boolean): Command
  /** Returns the reply to the proposer. */
  applyCommand?(command: Command, context: CommandContext): unknown
  /** Returns the store operations for a committed batch. Hot path: must not allocate for a batch that does not concern the table. */
  applyBatch?(batch: RecordBatch, number: EntryNumber | undefined, isReplay: boolean): readonly KvOperation[] | undefined
  /** Adds operations to the store write that covers `entries`. Lets a table coalesce rows that change with every batch. */
  write?(entries: readonly WrittenEntry[], operations: KvOperation[]): void
  /** Overrides `range` in snapshots without records; undefined omits the table. A snapshot with records has every key of the log. */
  snapshotRange?(content: SnapshotContent): KvRange | undefined
}

/** The replica that a table belongs to. */
export interface TableHost {
  /** Undefined on a standalone node. */
  readonly node: NodeId | undefined
  /** False when the replica writes nothing to the store: operations are discarded and `write` is never called. */
  readonly isStored: boolean
}

/** The Raft entry of a command, and the effects that applying the command has outside the table. */
export interface CommandContext {
  readonly index: number
  /** The end of the log at this entry. */
  readonly end: Position
  /** The tables came from a snapshot that already reflects this entry. */
  readonly isReplay: boolean
  readonly operations: KvOperation[]
  /** How many more operations `write` may add for this entry. They count towards the write backlog. */
  deferredOperations: number
  /** Forces a chunk boundary at this entry. */
  endsChunk: boolean
  /** Moves the start and the end of an empty log to this position. */
  resumeAt?: Position
  /** A result on which all replicas must agree. It is added to the hash that they compare. */
  digest: Buffer | undefined
}

/** An applied entry on its way to the store. */
export interface WrittenEntry {
  readonly index: number
  readonly batch: RecordBatch | undefined
  /** The node that numbered the batch, if any. */
  readonly writer: NodeId | undefined
}

/**
 * What a snapshot contains. 'everything': the whole log. 'segment': a segment log as of its first Raft entry with records.
 * 'tables': only the tables, for a broker node. 'names': the tables and the topic names, for a partial replica on an engine.
 */
export type SnapshotContent = 'everything' | 'segment' | 'tables' | 'names'
