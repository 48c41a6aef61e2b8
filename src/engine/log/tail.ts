// SPDX-License-Identifier: Apache-2.0
// The recent batches of a log, in memory. A stored log's tail always holds the batches that have not been written yet; an in-memory
// log has nothing else. Tails that share a budget evict the oldest batch first, whichever log it belongs to.
import { assert } from '#base/assert'
import { pinsMore } from '#base/binary/unpinned'
import { partitionPoint } from '#base/collection/binary-search'
import { Heap } from '#base/collection/heap'
import { Ring } from '#base/collection/ring'
import type { NodeId } from '#base/port/peer-transport'
import type { Position } from '#contract/client/engine-client'
import { batchLengthOf, RecordBatch } from '#contract/record/record-batch'

/** The estimated memory overhead of a batch's objects and topic names. */
const BATCH_OVERHEAD_BYTES = 256
const TOPIC_OVERHEAD_BYTES = 64
/** Batches up to this size are compacted if there are `countMin` of them in one store write, or in a volatile tail's `volatileRun`. */
const COMPACTION = { batchBytesMax: 4096, countMin: 8, volatileRun: 64 } as const

export class TailEntry {
  readonly base: Position
  /** Position after its last record. */
  readonly end: Position
  /** The node that received the messages; undefined in a standalone log. */
  readonly writer: NodeId | undefined
  readonly sizeBytes: number
  /** The insertion order among all entries of the budget. */
  readonly order: number
  /** The batch, or the block that holds its bytes at `#offset`. */
  #content: RecordBatch | Buffer
  #offset = 0

  constructor(batch: RecordBatch, base: Position, end: Position, writer: NodeId | undefined, sizeBytes: number, order: number) {
    this.#content = batch
    this.base = base
    this.end = end
    this.writer = writer
    this.sizeBytes = sizeBytes
    this.order = order
  }

  get batch(): RecordBatch {
    if (this.#content instanceof RecordBatch) return this.#content
    const rest = this.#content.subarray(this.#offset)
    this.#content = RecordBatch.parseVerified(rest.subarray(0, batchLengthOf(rest)))
    return this.#content
  }

  /**
   * Copies the batches into one block, from which each is parsed again if it is ever read. Thousands of small batches per second would
   * otherwise reach the old generation with eight objects each, and cause frequent full collections (D-1404).
   */
  static compact(entries: readonly TailEntry[]): void {
    const block = Buffer.allocUnsafeSlow(entries.reduce((size, { batch }) => size + batch.bytes.length, 0))
    let offset = 0
    for (const entry of entries) {
      const { bytes } = entry.batch.seal()
      block.set(bytes, offset)
      entry.#content = block
      entry.#offset = offset
      offset += bytes.length
    }
  }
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
    candidate.order = candidate.tail.oldestEvictable()?.order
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
      if (oldest.tail.oldestEvictable()?.order === oldest.order) {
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
  readonly #entries = new Ring<TailEntry>()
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
    return this.#entries.size
  }

  /** Empties the tail and restarts it at the stored end. */
  reset(position: Position): void {
    this.#budget.release(this.#sizeBytes)
    this.#entries.clear()
    this.#sizeBytes = 0
    this.#first = this.#end = this.#storedEnd = this.#evictedEnd = position
  }

  append(batch: RecordBatch, base: Position, end: Position, writer?: NodeId): void {
    assert(base === this.#end, 'batches enter the tail without a gap')
    if (this.#storedEnd === Number.POSITIVE_INFINITY && ++this.#uncompacted > COMPACTION.volatileRun) {
      this.#compact(Math.max(0, this.count - COMPACTION.volatileRun), this.count)
      this.#uncompacted = 1
    }
    const sizeBytes = batch.bytes.length + BATCH_OVERHEAD_BYTES + TOPIC_OVERHEAD_BYTES * batch.topics.length
    const order = this.#budget.add(sizeBytes)
    this.#entries.push(new TailEntry(batch, base, end, writer, sizeBytes, order))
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
   * Takes entry indexes. Under load, packed batches are left alone, because their consumers read them from the tail. At a low rate every
   * batch would keep a slab or a frame alive that it shares with no other, so all such batches are copied.
   */
  #compact(from: number, end: number): void {
    const isSparse = end - from < COMPACTION.countMin
    const copied: TailEntry[] = []
    for (let at = from; at < end; at++) {
      const entry = this.#entries.at(at) as TailEntry
      const { bytes, hasPacked } = entry.batch
      if (isSparse ? pinsMore(bytes) : bytes.length <= COMPACTION.batchBytesMax && !hasPacked) copied.push(entry)
    }
    if (copied.length >= (isSparse ? 1 : COMPACTION.countMin)) TailEntry.compact(copied)
  }

  oldestEvictable(): TailEntry | undefined {
    const oldest = this.#entries.at(0)
    return oldest !== undefined && oldest.end <= this.#storedEnd ? oldest : undefined
  }

  /** Returns the bytes freed. */
  evictOldest(): number {
    const oldest = this.#entries.shift()
    assert(oldest !== undefined, 'only a batch that is there is evicted')
    this.#sizeBytes -= oldest.sizeBytes
    this.#evictedEnd = oldest.end
    this.#first = this.count === 0 ? this.#end : oldest.end
    return oldest.sizeBytes
  }

  /** Evicts the stored batches that start before `position`. */
  evictStored(position: Position): void {
    for (let oldest = this.oldestEvictable(); oldest !== undefined && oldest.base < position; oldest = this.oldestEvictable())
      this.#budget.release(this.evictOldest())
  }

  /** Frees the batches of a deleted log. */
  abandon(): void {
    this.#budget.release(this.#sizeBytes)
    this.#entries.clear()
    this.#sizeBytes = 0
    this.#first = this.#evictedEnd = this.#end
    this.#budget.forgetAbandoned()
  }

  /** Index, for `entry`, of the first batch that ends after `position`; `count` when there is none. */
  locate(position: Position): number {
    return partitionPoint(0, this.#entries.size, (at) => (this.#entries.at(at) as TailEntry).end <= position)
  }

  entry(index: number): TailEntry | undefined {
    return this.#entries.at(index)
  }
}
