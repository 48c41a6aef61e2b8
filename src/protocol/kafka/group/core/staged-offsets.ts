// SPDX-License-Identifier: Apache-2.0
// Offsets that transactions have sent to a group. They become committed offsets when their transaction commits.
//
// The offset that was sent last for a partition wins, whichever commits last. So a committed offset also replaces the
// staged offsets that are older, and their transactions then commit it again (D-4300).
import { type CommittedOffset, type OffsetBlock, OffsetTable } from './offset-table.ts'
import { type PartitionSet, partitionSetOf } from './partition-set.ts'

/** Identifies one transaction. Each later transaction of the producer has a higher token. */
export interface TransactionRef {
  readonly producer: number
  readonly token: number
}

export type StagedBlock = OffsetBlock & TransactionRef

type Staged = TransactionRef & { readonly table: OffsetTable }

export class StagedOffsets {
  readonly #staged = new Map<string, Staged>()
  /** Ended transactions whose blocks are still to be deleted from the store. */
  readonly #ended: Staged[] = []

  constructor(blocks: readonly StagedBlock[]) {
    for (const block of blocks) this.tableOf(block).setAll(block)
    this.takeChanges()
  }

  get isEmpty(): boolean {
    return this.#staged.size === 0
  }

  get transactions(): readonly TransactionRef[] {
    return [...this.#staged.values()]
  }

  /** Estimated memory use. */
  get bytes(): number {
    let bytes = 0
    for (const { table } of this.#staged.values()) bytes += table.bytes
    return bytes
  }

  get hasChanges(): boolean {
    for (const { table } of this.#staged.values()) if (table.hasChanges) return true
    return this.#ended.length > 0
  }

  /** The partitions that have a staged offset. */
  partitions(): PartitionSet {
    const topics = [...this.#staged.values()].flatMap(({ table }) => [...table.topics])
    return partitionSetOf(topics.map(([topicId, offsets]) => ({ topicId, partitions: [...offsets.keys()] })))
  }

  hasOffsets(transaction: TransactionRef): boolean {
    return (this.#staged.get(keyOf(transaction))?.table.topics.size ?? 0) > 0
  }

  /** The table in which a transaction stages its offsets. */
  tableOf({ producer, token }: TransactionRef): OffsetTable {
    const staged = this.#staged.get(keyOf({ producer, token })) ?? { producer, token, table: new OffsetTable() }
    this.#staged.set(keyOf(staged), staged)
    return staged.table
  }

  /** Orders the offset after the partition's other staged offsets, even within a millisecond or if the clock was set back. */
  stage(transaction: TransactionRef, topicId: string, partition: number, offset: CommittedOffset): void {
    let { committedAtMs } = offset
    for (const { table } of this.#staged.values())
      committedAtMs = Math.max(committedAtMs, (table.get(topicId, partition)?.committedAtMs ?? 0) + 1)
    this.tableOf(transaction).set(topicId, partition, { ...offset, committedAtMs })
  }

  /** Replaces the partition's offsets that were staged before a time, all by default, with a committed offset. */
  supersede(topicId: string, partition: number, committed: CommittedOffset, beforeMs = Number.POSITIVE_INFINITY): void {
    for (const { table } of this.#staged.values()) {
      const staged = table.get(topicId, partition)
      if (staged !== undefined && staged.committedAtMs < beforeMs)
        table.set(topicId, partition, { ...committed, committedAtMs: staged.committedAtMs })
    }
  }

  /** Keeps open transactions from bringing back a deleted offset. */
  delete(topicId: string, partition: number): void {
    for (const { table } of this.#staged.values()) table.delete(topicId, partition)
  }

  /** Moves a transaction's offsets to `committed`, or discards them if that is undefined. Returns whether it had any. */
  end(transaction: TransactionRef, committed: OffsetTable | undefined): boolean {
    const staged = this.#staged.get(keyOf(transaction))
    this.#staged.delete(keyOf(transaction))
    if (staged === undefined || (staged.table.topics.size === 0 && !staged.table.hasChanges)) return false
    for (const [topicId, partitions] of staged.table.topics) {
      if (committed !== undefined)
        for (const [partition, offset] of partitions) {
          committed.set(topicId, partition, offset)
          this.supersede(topicId, partition, offset, offset.committedAtMs)
        }
      staged.table.deleteOfTopic(topicId)
    }
    this.#ended.push(staged)
    return true
  }

  /** The blocks that have changed since the last call, each once. */
  takeChanges(): readonly StagedBlock[] {
    const blocks = new Map<string, StagedBlock>()
    // A late request can stage a block again after its transaction has ended.
    for (const { table, ...transaction } of [...this.#ended.splice(0), ...this.#staged.values()])
      for (const block of table.takeChanges())
        blocks.set(`${keyOf(transaction)}/${block.topicId}/${block.index}`, { ...transaction, ...block })
    return [...blocks.values()]
  }
}

const keyOf = ({ producer, token }: TransactionRef): string => `${producer}/${token}`
