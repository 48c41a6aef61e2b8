// SPDX-License-Identifier: Apache-2.0
// The recent batches of a log, in memory. A stored log's tail always holds the batches that have not been written yet; an in-memory
// log has nothing else. Tails that share a budget evict the oldest batch first, whichever log it belongs to.

import { assert, must } from '#base/assert'
import { pinsMore } from '#base/binary/unpinned'
import { partitionPoint } from '#base/collection/binary-search'
import { Heap } from '#base/collection/heap'
import { NumberRing } from '#base/collection/number-ring'
import { Ring } from '#base/collection/ring'
import type { NodeId } from '#base/port/peer-transport'
import type { Position } from '#contract/client/engine-client'
import { batchLengthOf, RecordBatch } from '#contract/record/record-batch'

/** The estimated memory overhead of a batch's objects and topic names. */
const BATCH_OVERHEAD_BYTES = 256
const TOPIC_OVERHEAD_BYTES = 64
/** Batches up to this size are compacted if there are `countMin` of them in one store write, or in a volatile tail's `volatileRun`. */
const COMPACTION = { batchBytesMax: 4096, countMin: 8, volatileRun: 64 } as const

/**
 * The numbers that a tail keeps for each batch. `order` is the insertion order among all batches of the budget, and `offset` the start
 * of a compacted batch in its block.
 */
const COLUMN = { base: 0, end: 1, writer: 2, sizeBytes: 3, order: 4, offset: 5 } as const
const COLUMN_COUNT = Object.keys(COLUMN).length
const NO_WRITER = -1

export interface TailEntry {
  readonly batch: RecordBatch
  readonly base: Position
  /** Position after its last record. */
  readonly end: Position
  /** The node that received the messages; undefined in a standalone log. */
  readonly writer: NodeId | undefined
}

/** A tail's place in the eviction queue. It is stale once the tail has dropped the batch by itself. */
interface Candidate {
  readonly tail: Tail
  /** The `order` of the tail's oldest batch when it was queued. Undefined while it is not queued. */
  order: number | undefined
}

/** Bounds the bytes of several tails together. */
export class TailBudget {
  readonly #bytesMax: number
  readonly #onEvict: (sizeBytes: number) => void
  /** Every tail that has an evictable batch. A heap, because a node can have thousands. */
  readonly #candidates = new Heap<Candidate>((a, b) => (a.order as number) < (b.order as number))
  #bytes = 0
  #order = 0
  /** Tails abandoned since the heap was last rebuilt. */
  #abandonedCount = 0

  constructor(bytesMax: number, onEvict: (sizeBytes: number) => void) {
    this.#bytesMax = bytesMax
    this.#onEvict = onEvict
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Call when a batch of the tail may have become evictable. */
  offer(candidate: Candidate): void {
    if (candidate.order !== undefined) return
    candidate.order = candidate.tail.oldestEvictableOrder()
    if (candidate.order !== undefined) this.#candidates.push(candidate)
  }

  /** Accounts for a new entry and returns its `order`. */
  add(sizeBytes: number): number {
    this.#bytes += sizeBytes
    return this.#order++
  }

  /** Accounts for entries that a tail dropped by itself. */
  release(sizeBytes: number): void {
    this.#bytes -= sizeBytes
  }

  /** Call when a tail is abandoned. Only eviction pops stale candidates, and a node below its budget never evicts. */
  forgetAbandoned(): void {
    if (++this.#abandonedCount * 2 < this.#candidates.size) return
    this.#abandonedCount = 0
    const all = Array.from({ length: this.#candidates.size }, () => this.#candidates.pop() as Candidate)
    for (const candidate of all) {
      candidate.order = undefined
      this.offer(candidate)
    }
  }

  /** Evicts the oldest evictable batches until the budget is met. */
  trim(): void {
    while (this.#bytes > this.#bytesMax) {
      const oldest = this.#candidates.pop()
      if (oldest === undefined) return
      if (oldest.tail.oldestEvictableOrder() === oldest.order) {
        const freed = oldest.tail.evictOldest()
        this.#bytes -= freed
        this.#onEvict(freed)
      }
      oldest.order = undefined
      this.offer(oldest)
    }
  }
}

export class Tail {
  readonly #budget: TailBudget
  /** Each batch, or the block that holds its bytes. `#rows` is parallel. */
  readonly #contents = new Ring<RecordBatch | Buffer>()
  readonly #rows = new NumberRing(COLUMN_COUNT)
  readonly #candidate: Candidate = { tail: this, order: undefined }
  #first: Position
  #end: Position
  /** Batches that end at or before this position may be evicted. */
  #storedEnd: Position
  #sizeBytes = 0
  #evictedEnd: Position
  /** Batches that a volatile tail has appended since it last compacted. */
  #uncompacted = 0

  /** A tail that begins empty at `position`. `volatile`: any batch may be evicted. */
  constructor(budget: TailBudget, position: Position, volatile: boolean) {
    this.#budget = budget
    this.#first = position
    this.#end = position
    this.#evictedEnd = position
    this.#storedEnd = volatile ? Number.POSITIVE_INFINITY : position
  }

  /** The tail holds every record in [first, end) that the log keeps. */
  get first(): Position {
    return this.#first
  }

  get end(): Position {
    return this.#end
  }

  /** The end of the last evicted batch. From there to `first`, records were only skipped. */
  get evictedEnd(): Position {
    return this.#evictedEnd
  }

  /** All records before this position are in the store. Infinity for a volatile tail. */
  get storedEnd(): Position {
    return this.#storedEnd
  }

  /** The bytes charged to the budget. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  get count(): number {
    return this.#contents.size
  }

  /** Empties the tail and restarts it at the stored end. */
  reset(position: Position): void {
    this.#clear()
    this.#first = this.#end = this.#storedEnd = this.#evictedEnd = position
  }

  append(batch: RecordBatch, base: Position, end: Position, writer?: NodeId): void {
    assert(base === this.#end, 'batches enter the tail without a gap')
    if (this.#storedEnd === Number.POSITIVE_INFINITY && ++this.#uncompacted > COMPACTION.volatileRun) {
      this.#compact(Math.max(0, this.count - COMPACTION.volatileRun), this.count)
      this.#uncompacted = 1
    }
    const sizeBytes = batch.bytes.length + BATCH_OVERHEAD_BYTES + TOPIC_OVERHEAD_BYTES * batch.topics.length
    const rows = this.#rows
    const row = rows.push()
    rows.set(row, COLUMN.base, base)
    rows.set(row, COLUMN.end, end)
    rows.set(row, COLUMN.writer, writer ?? NO_WRITER)
    rows.set(row, COLUMN.sizeBytes, sizeBytes)
    rows.set(row, COLUMN.order, this.#budget.add(sizeBytes))
    this.#contents.push(batch)
    this.#sizeBytes += sizeBytes
    this.#end = end
    this.#budget.offer(this.#candidate)
    this.#budget.trim()
  }

  /** Advances past records that are not kept. */
  skip(end: Position): void {
    this.#end = end
    if (this.count === 0) this.#first = end
  }

  /** Batches that end at or below `position` may be evicted from now on. */
  storedTo(position: Position): void {
    this.#compact(this.locate(this.#storedEnd), this.locate(position))
    this.#storedEnd = position
    this.#budget.offer(this.#candidate)
    this.#budget.trim()
  }

  /**
   * Copies the small batches at these indexes into one block, from which each is parsed again if it is ever read. Thousands of batches
   * per second would otherwise survive every scavenge with eight objects each, which makes it slow (D-1404).
   *
   * Under load, packed batches are left alone, because their consumers read them from the tail. At a low rate every batch would keep a
   * slab or a frame alive that it shares with no other, so all such batches are copied.
   */
  #compact(from: number, end: number): void {
    const isSparse = end - from < COMPACTION.countMin
    const copied: number[] = []
    let blockBytes = 0
    for (let at = from; at < end; at++) {
      const { bytes, hasPacked } = this.#batchAt(at)
      if (isSparse ? !pinsMore(bytes) : bytes.length > COMPACTION.batchBytesMax || hasPacked) continue
      copied.push(at)
      blockBytes += bytes.length
    }
    if (copied.length < (isSparse ? 1 : COMPACTION.countMin)) return
    const block = Buffer.allocUnsafeSlow(blockBytes)
    let offset = 0
    for (const at of copied) {
      const { bytes } = this.#batchAt(at).seal()
      block.set(bytes, offset)
      this.#contents.set(at, block)
      this.#rows.set(at, COLUMN.offset, offset)
      offset += bytes.length
    }
  }

  #batchAt(index: number): RecordBatch {
    const content = must(this.#contents.at(index), 'an index below the count has a batch')
    if (content instanceof RecordBatch) return content
    const rest = content.subarray(this.#rows.get(index, COLUMN.offset))
    const batch = RecordBatch.parseVerified(rest.subarray(0, batchLengthOf(rest)))
    this.#contents.set(index, batch)
    return batch
  }

  /** Undefined if no batch may be evicted. */
  oldestEvictableOrder(): number | undefined {
    return this.count > 0 && this.#rows.get(0, COLUMN.end) <= this.#storedEnd ? this.#rows.get(0, COLUMN.order) : undefined
  }

  /** Returns the bytes freed. */
  evictOldest(): number {
    assert(this.count > 0, 'only a batch that is there is evicted')
    this.#contents.shift()
    const sizeBytes = this.#rows.get(0, COLUMN.sizeBytes)
    this.#evictedEnd = this.#rows.get(0, COLUMN.end)
    this.#rows.shift()
    this.#sizeBytes -= sizeBytes
    this.#first = this.count === 0 ? this.#end : this.#evictedEnd
    return sizeBytes
  }

  /** Evicts the stored batches that start before `position`. */
  evictStored(position: Position): void {
    while (this.oldestEvictableOrder() !== undefined && this.#rows.get(0, COLUMN.base) < position) this.#budget.release(this.evictOldest())
  }

  /** Evicts the oldest batch of a volatile tail as long as it is due. `laterBytes` is the size of all other batches. */
  evictWhile(isDue: (oldest: TailEntry, laterBytes: number) => boolean): void {
    while (this.count > 0 && isDue(this.entry(0) as TailEntry, this.#sizeBytes - this.#rows.get(0, COLUMN.sizeBytes)))
      this.#budget.release(this.evictOldest())
  }

  /** Frees the batches of a deleted log. */
  abandon(): void {
    this.#clear()
    this.#first = this.#evictedEnd = this.#end
    this.#budget.forgetAbandoned()
  }

  #clear(): void {
    this.#budget.release(this.#sizeBytes)
    this.#contents.clear()
    this.#rows.clear()
    this.#sizeBytes = 0
  }

  /** Index, for `entry`, of the first batch that ends after `position`; `count` when there is none. */
  locate(position: Position): number {
    return partitionPoint(0, this.count, (at) => this.#rows.get(at, COLUMN.end) <= position)
  }

  entry(index: number): TailEntry | undefined {
    if (index < 0 || index >= this.count) return undefined
    const rows = this.#rows
    const writer = rows.get(index, COLUMN.writer)
    return {
      batch: this.#batchAt(index),
      base: rows.get(index, COLUMN.base),
      end: rows.get(index, COLUMN.end),
      writer: writer === NO_WRITER ? undefined : writer,
    }
  }
}
