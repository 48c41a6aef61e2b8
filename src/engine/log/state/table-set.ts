// SPDX-License-Identifier: Apache-2.0
// The list of replicated tables, and the dispatch of entries, store writes and snapshots to the tables of one replica.

import { assert, must } from '#base/assert'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { EntryNumber } from '../append/append-number.ts'
import { ArchiveTable } from '../archived/archive-table.ts'
import { RETAINED_MARK } from '../retained-mark.ts'
import { SharedPartitionTable } from '../shared/shared-partition-table.ts'
import { isWithin, keysOfKind, kindOfKey, RESERVED_KEY_KINDS } from '../store/key-layout.ts'
import type { StoredLog } from '../store/stored-log.ts'
import { TransactionTable } from '../transaction/transaction-table.ts'
import { type ControlRecord, corruptEntry } from './control-record.ts'
import { IntakeTable } from './intake-table.ts'
import { OriginTable } from './origin-table.ts'
import { ProducerTable } from './producer-table.ts'
import { QueueTable } from './queue-table.ts'
import { ReplicaModeTable } from './replica-mode-table.ts'
import type { CommandContext, ReplicatedTable, SnapshotContent, TableHost, TableType, WrittenEntry } from './replicated-table.ts'
import { SequenceTable } from './sequence-table.ts'
import { SplitTable } from './split-table.ts'
import { TopicDeletionTable } from './topic-deletion-table.ts'
import { TrimTable } from './trim-table.ts'
import { WriterTable } from './writer-table.ts'

/** Every log has these tables. Older nodes cannot apply a new table's commands, so gate those on the cluster's program version. */
export const TABLE_TYPES = {
  archive: ArchiveTable,
  trim: TrimTable,
  splits: SplitTable,
  writers: WriterTable,
  replicaModes: ReplicaModeTable,
  producers: ProducerTable,
  queues: QueueTable,
  sequences: SequenceTable,
  topicDeletions: TopicDeletionTable,
  transactions: TransactionTable,
  intake: IntakeTable,
  sharedPartitions: SharedPartitionTable,
  origins: OriginTable,
}

export type TableTypes = typeof TABLE_TYPES & Readonly<Record<string, TableType>>
export type Tables = { readonly [Name in keyof typeof TABLE_TYPES]: InstanceType<(typeof TABLE_TYPES)[Name]> }
type TableRows = ReadonlyMap<ReplicatedTable, readonly unknown[]>

const ALL_TYPES: readonly TableType[] = Object.values(TABLE_TYPES)
const NO_OPERATIONS: readonly KvOperation[] = []

/** The key ranges of a log's tables that have this restore policy. */
export const tableRanges = (log: LogId, policy: TableType['restore']): readonly KvRange[] =>
  ALL_TYPES.filter(({ restore }) => restore === policy).map(({ keyKind }) => keysOfKind(log, keyKind))

/** The restore policy of the table that owns a key of the store; undefined when no table does. */
export function restorePolicyOf(key: Buffer): TableType['restore'] | undefined {
  const kind = kindOfKey(key)
  return ALL_TYPES.find(({ keyKind }) => keyKind === kind)?.restore
}

/** By command kind, the index of its table. */
type CommandOwners = ReadonlyMap<number, number>

function commandOwnersOf(types: readonly TableType[]): CommandOwners {
  const owners = new Map<number, number>()
  const keyKinds = new Set(RESERVED_KEY_KINDS)
  for (const [index, { keyKind, commandKinds, prototype }] of types.entries()) {
    assert(!keyKinds.has(keyKind), 'each key kind has one owner')
    keyKinds.add(keyKind)
    for (const kind of commandKinds) {
      assert(kind !== RETAINED_MARK && !owners.has(kind), 'each command kind has one owner')
      assert(prototype.decodeCommand !== undefined && prototype.applyCommand !== undefined, 'a table decodes and applies its commands')
      owners.set(kind, index)
    }
  }
  return owners
}

/** Shared by all replicas, of which a node may have ten thousand. */
const COMMAND_OWNERS = commandOwnersOf(ALL_TYPES)

export class TableSet {
  readonly byName: Tables
  readonly #all: readonly ReplicatedTable[]
  readonly #batchTables: readonly ReplicatedTable[]
  readonly #commandOwners: CommandOwners

  constructor(log: LogId, host: TableHost, types: TableTypes = TABLE_TYPES) {
    this.byName = Object.fromEntries(Object.entries<TableType>(types).map(([name, Type]) => [name, new Type(log, host)])) as Tables
    this.#all = Object.values(this.byName)
    this.#commandOwners = types === TABLE_TYPES ? COMMAND_OWNERS : commandOwnersOf(Object.values(types))
    this.#batchTables = this.#all.filter((table) => table.applyBatch !== undefined)
  }

  /** Reads the rows for `load`. The two are separate so that all tables switch to the new state in one synchronous step. */
  async read(log: StoredLog): Promise<TableRows> {
    const rows = new Map<ReplicatedTable, readonly unknown[]>()
    for (const table of this.#all) rows.set(table, await log.rowsOf(table))
    return rows
  }

  load(rows: TableRows): void {
    for (const table of this.#all) table.load(must(rows.get(table), 'every table was read'))
  }

  applyBatch(batch: RecordBatch, number: EntryNumber | undefined, isReplay: boolean): readonly KvOperation[] {
    let operations = NO_OPERATIONS
    for (let at = 0; at < this.#batchTables.length; at++) {
      const added = this.#batchTables[at]?.applyBatch?.(batch, number, isReplay)
      if (added !== undefined) operations = operations.length === 0 ? added : operations.concat(added)
    }
    return operations
  }

  applyCommand(record: ControlRecord, context: CommandContext): unknown {
    const table = this.#ownerOf(record)
    return table.applyCommand?.(table.decodeCommand?.(record, false), context)
  }

  write(entries: readonly WrittenEntry[], operations: KvOperation[]): void {
    for (const table of this.#all) table.write?.(entries, operations)
  }

  snapshotRanges(content: SnapshotContent): readonly KvRange[] {
    return this.#all.flatMap((table) => (table.snapshotRange === undefined ? table.range : (table.snapshotRange(content) ?? [])))
  }

  /** Throws dataDamaged for a forwarded proposal that could not be applied. */
  validateCommand(record: ControlRecord): void {
    this.#ownerOf(record).decodeCommand?.(record, true)
  }

  /** Throws dataDamaged for a snapshot pair that its table could not decode. */
  validateRow(pair: KvPair): void {
    for (const table of this.#all) if (isWithin(pair.key, table.range)) table.decodeRow(pair)
  }

  #ownerOf({ kind }: ControlRecord): ReplicatedTable {
    const table = this.#all[this.#commandOwners.get(kind) ?? -1]
    if (table === undefined) throw corruptEntry(`unknown control record kind ${kind}`)
    return table
  }
}
