// SPDX-License-Identifier: Apache-2.0
// Reads and prunes a replica's index of aborted transactions, and filters their records out of batches (D-1202).

import { must } from '#base/assert'
import { deletionsOf, scanPages } from '#base/collection/kv-pages'
import type { Kv, KvOperation } from '#base/port/kv'
import { abortedLookup } from '#contract/client/aborted-lookup'
import type { AbortedTransaction, Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { StateWriter } from '../store/state-writer.ts'
import type { Tail } from '../tail.ts'
import { decodeAbortedRow, type TransactionTable } from './transaction-table.ts'

/** Most lookups need a row or two. */
const PAGE_ROWS = { first: 16, later: 1000 } as const

export class AbortedIndex {
  readonly #kv: Pick<Kv, 'get' | 'scan'>
  readonly #table: TransactionTable
  readonly #tail: Tail
  readonly #writer: StateWriter | undefined
  #removals = 0

  /** A replica without a `writer` has no index, and must read remotely wherever `mayOverlap` is true. */
  constructor(kv: Pick<Kv, 'get' | 'scan'>, table: TransactionTable, tail: Tail, writer: StateWriter | undefined) {
    this.#kv = kv
    this.#table = table
    this.#tail = tail
    this.#writer = writer
  }

  /** Counts the rows that compaction has removed. If it changes between a read of records and their lookup, the read must be repeated. */
  get removals(): number {
    return this.#removals
  }

  /** Forgets a transaction whose records an earlier compaction pass has removed. The caller writes the returned operation. */
  removalOf(marker: Position): KvOperation {
    this.#removals++
    return { key: this.#table.abortedKey(marker), value: undefined }
  }

  /** Whether an aborted transaction ends at or after `from`. Costs no read. */
  mayOverlap(from: Position): boolean {
    return from < this.#table.abortedTo
  }

  /** The aborted transactions that overlap [from, to), in the order of their markers. `to` must not exceed the last stable offset. */
  async overlapping(from: Position, to: Position): Promise<readonly AbortedTransaction[]> {
    if (from >= to || !this.mayOverlap(from)) return []
    const table = this.#table
    const lt = table.abortedKey(table.abortedTo)
    if (table.abortedTo > this.#tail.storedEnd) await this.#writer?.flush()
    const found: AbortedTransaction[] = []
    for (let at = from, limit: number = PAGE_ROWS.first; ; limit = PAGE_ROWS.later) {
      const pairs = await this.#kv.scan({ gte: table.abortedKey(at), lt, limit })
      for (const { stableEnd, ...transaction } of pairs.map(decodeAbortedRow)) {
        if (transaction.first < to) found.push(transaction)
        if (stableEnd >= to) return found
        at = transaction.last + 1
      }
      if (pairs.length < limit) return found
    }
  }

  /** Selects the aborted transactions of another replica that compaction has removed from this index. */
  async forgotten(transactions: readonly AbortedTransaction[]): Promise<readonly AbortedTransaction[]> {
    const { abortedTo } = this.#table
    const applied = transactions.filter(({ last }) => last < abortedTo)
    if (applied.length === 0) return []
    await this.#writer?.flush()
    const rows = await Promise.all(applied.map(({ last }) => this.#kv.get(this.#table.abortedKey(last))))
    return applied.filter((_, at) => rows[at] === undefined)
  }

  /** Forgets the transactions whose markers precede `start`, which must be durable. Call within `Replacement.runExclusive`. */
  async removeBefore(start: Position): Promise<void> {
    const writer = must(this.#writer, 'only a stored log has retention')
    for await (const pairs of scanPages(this.#kv, { gte: this.#table.abortedKey(0), lt: this.#table.abortedKey(start) })) {
      writer.add(deletionsOf(pairs), 0)
      await writer.flush()
    }
  }
}

export type RecordPredicate = (record: RecordCursor) => boolean

/** Matches the records of these transactions, including their markers. */
export function belongsTo(transactions: readonly AbortedTransaction[]): RecordPredicate {
  const find = abortedLookup(transactions)
  return ({ packed, position }) => packed?.transaction !== undefined && find(packed.producer, position) !== undefined
}

/** The records before `to`, without the messages of `aborted`. Markers stay, and a batch that loses nothing is not copied. */
export function withoutAborted(batches: readonly RecordBatch[], aborted: readonly AbortedTransaction[], to: Position): RecordBatch[] {
  const isAborted = belongsTo(aborted)
  const isKept: RecordPredicate = (record) => record.position < to && !(record.packed?.transaction === 'data' && isAborted(record))
  return batches.flatMap((batch) => filterBatch(batch, isKept) ?? [])
}

/** Undefined if no record is kept. */
export function filterBatch(batch: RecordBatch, isKept: RecordPredicate): RecordBatch | undefined {
  const cursor = new RecordCursor()
  let isWhole = true
  for (cursor.reset(batch); isWhole && cursor.next(); ) isWhole = isKept(cursor)
  if (isWhole) return batch
  const builder = new RecordBatchBuilder(256)
  for (cursor.reset(batch); cursor.next(); ) {
    if (!isKept(cursor)) continue
    builder.copy(batch, cursor, builder.topic(must(batch.topics[cursor.topic], 'a record has a topic of its batch')), batch.basePosition)
  }
  if (builder.recordCount === 0) return undefined
  const filtered = builder.build()
  filtered.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
  return filtered
}
