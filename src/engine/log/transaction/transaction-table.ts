// SPDX-License-Identifier: Apache-2.0
// The transactional producers of a log, and its index of aborted transactions (D-1200). The leader checks the fencing tokens before it
// proposes; applying only records them. The index stays in the store, because it grows with the log.
//
//   row      := 'v' 0 -> applied to u64 | aborted to u64
//             | 'v' 1 producer u64 -> state | first position + 1 u64                 0 while no record awaits a marker
//             | 'v' 2 marker position u64 -> producer u64 | first position u64 | stable end after the marker u64
//   command  := state
//   state    := producer u64 | epoch u64 | coordinator epoch u64 | since u64 | is open u64
import { uint64Bytes } from '#base/binary/bytes'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { AbortedTransaction, LogId, Position } from '#contract/client/engine-client'
import type { TransactionOwner } from '#contract/client/partition-client'
import { NO_PRODUCER, readPackedFields } from '#contract/record/packed-record'
import { BATCH_HEADER_BYTES, RECORD_HEADER_BYTES, type RecordBatch } from '#contract/record/record-batch'
import { type ControlRecord, encodeControl, readSafeInteger, requireLength } from '../state/control-record.ts'
import { EVICTIONS_MAX, PRODUCER_AGE_MS_MAX, PRODUCERS_MAX } from '../state/producer-table.ts'
import type { CommandContext, ReplicatedTable, SnapshotContent } from '../state/replicated-table.ts'
import { decodeUint64, keysOfKind, PREFIX_BYTES } from '../store/key-layout.ts'

const SET_STATE = 11
const PART = { head: 0, producer: 1, aborted: 2 } as const
const STATE_FIELDS = 5

export interface TransactionState extends TransactionOwner {
  /** When the producer's latest transaction began, in ms since 1970. */
  readonly sinceMs: number
  /** Whether the log accepts the producer's transactional records. */
  readonly isOpen: boolean
}

export interface TransactionalProducer extends TransactionState {
  /** The first of the records that await a marker. */
  readonly first: Position | undefined
}

export interface AbortedRow extends AbortedTransaction {
  /** Transactions that were aborted later have no record before this position. */
  readonly stableEnd: Position
}

type Row = TransactionalProducer | { readonly appliedTo: Position; readonly abortedTo: Position }

export const encodeTransactionState = (state: TransactionState): Buffer => encodeControl(SET_STATE, encodeFields(fieldsOf(state)))

export class TransactionTable implements ReplicatedTable<Row, TransactionState> {
  static readonly keyKind = 'v'
  static readonly commandKinds = [SET_STATE]
  static readonly restore = 'withRecords'
  readonly range: KvRange
  readonly #allKeys: KvRange
  /** The producers that need a marker. They are never evicted. */
  readonly #active = new Map<number, TransactionalProducer>()
  /** The others, which are kept for fencing. Least recently active first. */
  readonly #idle = new Map<number, TransactionalProducer>()
  /** The `first` of each active producer that has one, ascending. */
  readonly #firsts = new Set<Position>()
  #firstUnstable: Position | undefined
  /** The end of the last batch that changed the table. Earlier entries are replays after a snapshot. */
  #appliedTo: Position = 0
  #abortedTo: Position = 0

  constructor(log: LogId) {
    this.#allKeys = keysOfKind(log, TransactionTable.keyKind)
    this.range = { gte: this.#allKeys.gte, lt: this.abortedKey(0) }
  }

  get active(): ReadonlyMap<number, TransactionalProducer> {
    return this.#active
  }

  /** The position after the last marker that aborted records; 0 if there is none. */
  get abortedTo(): Position {
    return this.#abortedTo
  }

  get appliedTo(): Position {
    return this.#appliedTo
  }

  /** When the transaction at the last stable offset began. Undefined if no record awaits a marker. */
  get unstableSinceMs(): number | undefined {
    for (const { first, sinceMs } of this.#active.values()) if (first !== undefined && first === this.#firstUnstable) return sinceMs
    return undefined
  }

  get(producer: number): TransactionalProducer | undefined {
    return this.#active.get(producer) ?? this.#idle.get(producer)
  }

  /** The last stable offset of a replica whose records end at `end`. */
  stableEnd(end: Position): Position {
    return this.#firstUnstable === undefined ? end : Math.min(end, this.#firstUnstable)
  }

  abortedKey(marker: Position): Buffer {
    return this.#key(PART.aborted, marker)
  }

  snapshotRange(content: SnapshotContent): KvRange {
    return content === 'tables' ? this.range : this.#allKeys
  }

  decodeRow({ key, value }: KvPair): Row {
    const isHead = key[PREFIX_BYTES] === PART.head
    const field = decodeFields(value, isHead ? 2 : STATE_FIELDS + 1)
    if (isHead) return { appliedTo: field(0), abortedTo: field(1) }
    return { ...stateOf(field), first: field(STATE_FIELDS) === 0 ? undefined : field(STATE_FIELDS) - 1 }
  }

  load(rows: readonly Row[]): void {
    const head = rows.find((row) => 'appliedTo' in row)
    this.#appliedTo = head?.appliedTo ?? 0
    this.#abortedTo = head?.abortedTo ?? 0
    for (const collection of [this.#active, this.#idle, this.#firsts]) collection.clear()
    this.#firstUnstable = undefined
    const producers = rows.filter((row) => 'producer' in row)
    for (const producer of producers.sort((a, b) => (a.first ?? -1) - (b.first ?? -1) || a.sinceMs - b.sinceMs)) this.#set(producer)
  }

  decodeCommand({ items }: ControlRecord): TransactionState {
    return stateOf(decodeFields(items, STATE_FIELDS))
  }

  applyCommand(state: TransactionState, { end, operations }: CommandContext): void {
    if (end < this.#appliedTo) return
    operations.push(this.#save({ ...state, first: this.get(state.producer)?.first }))
    for (const { producer, sinceMs } of this.#idle.values()) {
      const isKept = this.#idle.size <= PRODUCERS_MAX && sinceMs >= state.sinceMs - PRODUCER_AGE_MS_MAX
      if (isKept || operations.length > EVICTIONS_MAX) break
      this.#idle.delete(producer)
      operations.push({ key: this.#key(PART.producer, producer), value: undefined })
    }
  }

  applyBatch(batch: RecordBatch): readonly KvOperation[] | undefined {
    if (!batch.isTransactional || batch.basePosition < this.#appliedTo) return undefined
    const { producer, producerEpoch: epoch, transaction } = readPackedFields(batch.bytes, BATCH_HEADER_BYTES + RECORD_HEADER_BYTES)
    // Such a marker only fills a gap between copied records.
    if (producer === NO_PRODUCER) return undefined
    const { basePosition: base, appendTimeMs: sinceMs } = batch
    const known = this.get(producer) ?? { producer, epoch, coordinatorEpoch: 0, sinceMs, isOpen: false, first: undefined }
    if (transaction === 'data' && known.first !== undefined) return undefined
    const end = base + batch.recordCount
    this.#appliedTo = end
    const operations = [this.#save(transaction === 'data' ? { ...known, first: base } : { ...known, isOpen: false, first: undefined })]
    if (transaction === 'abort' && known.first !== undefined) {
      this.#abortedTo = end
      operations.push({ key: this.abortedKey(base), value: encodeFields([producer, known.first, this.stableEnd(end)]) })
    }
    return [...operations, { key: this.#key(PART.head), value: encodeFields([this.#appliedTo, this.#abortedTo]) }]
  }

  #save(entry: TransactionalProducer): KvPair {
    this.#set(entry)
    return { key: this.#key(PART.producer, entry.producer), value: encodeFields([...fieldsOf(entry), (entry.first ?? -1) + 1]) }
  }

  #set(entry: TransactionalProducer): void {
    const { producer, first, isOpen } = entry
    const firstBefore = this.#active.get(producer)?.first
    if (first !== undefined) this.#firsts.add(first)
    else if (firstBefore !== undefined) this.#firsts.delete(firstBefore)
    this.#firstUnstable = this.#firsts.values().next().value
    this.#active.delete(producer)
    this.#idle.delete(producer)
    if (isOpen || first !== undefined) this.#active.set(producer, entry)
    else this.#idle.set(producer, entry)
  }

  #key(part: number, ...ids: readonly number[]): Buffer {
    return Buffer.concat([this.#allKeys.gte, Buffer.of(part), encodeFields(ids)])
  }
}

/** Throws dataDamaged. */
export function decodeAbortedRow({ key, value }: KvPair): AbortedRow {
  const field = decodeFields(value, 3)
  return { producer: field(0), first: field(1), last: decodeUint64(key.subarray(PREFIX_BYTES + 1)), stableEnd: field(2) }
}

type FieldReader = (index: number) => number

const encodeFields = (fields: readonly number[]): Buffer => Buffer.concat(fields.map((field) => uint64Bytes(field)))

function decodeFields(bytes: Buffer, count: number): FieldReader {
  requireLength(bytes, 8 * count)
  return (index) => readSafeInteger(bytes, 8 * index)
}

function fieldsOf({ producer, epoch, coordinatorEpoch, sinceMs, isOpen }: TransactionState): readonly number[] {
  return [producer, epoch, coordinatorEpoch, sinceMs, Number(isOpen)]
}

function stateOf(field: FieldReader): TransactionState {
  return { producer: field(0), epoch: field(1), coordinatorEpoch: field(2), sinceMs: field(3), isOpen: field(4) === 1 }
}
