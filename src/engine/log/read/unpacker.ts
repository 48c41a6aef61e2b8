// SPDX-License-Identifier: Apache-2.0
// Turns packed records into plain messages for readers that do not know their format. One LRU cache serves all logs, because a session
// reads a few messages at a time and sessions often read the same records (D-802).

import { must } from '#base/assert'
import { LoopShare } from '#base/async/loop-share'
import { attempt, type Sliced, Slicer } from '#base/async/slicer'
import { IdleKeys } from '#base/collection/idle-keys'
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import type { PackedFormat, Unpacked } from '#contract/client/partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { isHistory, isMarker } from '#contract/record/packed-record'
import { ATTRIBUTE, BATCH_HEADER_BYTES, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { Mutex } from '../maintenance/mutex.ts'

const CACHE_BYTES_MAX = 32 * 1024 * 1024
/** The estimated memory overhead of a cached range. */
const CACHE_OVERHEAD_BYTES = 256
/** One read returns about this much at most, since its reader handles a page without a pause. */
const READ_BYTES_MAX = 512 * 1024

export interface PageLimits {
  readonly bytesMax: number
  readonly recordsMax: number
  /** See `ReadRequest`. */
  readonly withHistory?: boolean | undefined
}

export interface PlainPage {
  readonly batches: RecordBatch[]
  /** The position to resume from; undefined when all messages are in `batches`. */
  readonly next: Position | undefined
}

interface PartialPage extends PlainPage {
  next: Position | undefined
  bytesLeft: number
  recordsLeft: number
}

export class Unpacker {
  /** Without a format, packed records are skipped. */
  format: PackedFormat | undefined
  readonly #cacheBytesMax: number
  /** Unpacked ranges by `keyOf` their record, least recently used first. */
  readonly #cache = new Map<string, Unpacked[]>()
  #cacheBytes = 0
  readonly #idle: IdleKeys<string>
  readonly #builder = new RecordBatchBuilder(256)
  readonly #slicer: Slicer
  /** Reads from memory never wait, so a reader could otherwise go through a whole log in one turn. */
  readonly #share: LoopShare
  /** One record is unpacked at a time: memory is bounded, and readers of the same record share the result. */
  readonly #unpacking = new Mutex()

  constructor(clock: Clock, cacheBytesMax = CACHE_BYTES_MAX) {
    this.#slicer = new Slicer(clock)
    this.#share = new LoopShare(clock)
    this.#cacheBytesMax = cacheBytesMax
    this.#idle = new IdleKeys(clock, (key) => this.#drop(key))
  }

  /** Passes the messages of a batch to `take` synchronously, while that is cheap. Returns the position at which it stopped, or undefined when done. */
  feed(log: LogId, batch: RecordBatch, hasTime: () => boolean, take: (messages: RecordBatch) => void): Position | undefined {
    for (const record of recordsOf(batch)) {
      if (isHistory(record.packed)) continue
      let range = this.#cached(log, batch, record, record.position)
      range ??= attempt(this.#unpack(log, batch, record, record.position), hasTime)
      if (range === undefined) return record.position
      for (const messages of range.batches) {
        if (!hasTime()) return firstPositionOf(messages)
        take(messages)
      }
      if (range.to < record.position + record.count) return range.to
    }
    return undefined
  }

  /** The messages of `stored` from a position on: as many as the limits allow, and at least one if there is one. */
  async page(log: LogId, stored: readonly RecordBatch[], from: Position, limits: PageLimits): Promise<PlainPage> {
    const page: PartialPage = {
      batches: [],
      next: undefined,
      bytesLeft: Math.min(limits.bytesMax, READ_BYTES_MAX),
      recordsLeft: limits.recordsMax,
    }
    for (const batch of stored) {
      for (const record of recordsOf(batch)) {
        if (isHistory(record.packed) && limits.withHistory !== true) continue
        for (let at = Math.max(from, record.position); at < record.position + record.count; ) {
          if (page.bytesLeft <= 0 || page.recordsLeft <= 0) return { batches: page.batches, next: at }
          const range = await this.#rangeAt(log, batch, record, at)
          this.#fill(page, range, at)
          if (page.next !== undefined) return page
          at = range.to
        }
      }
    }
    return page
  }

  /** The messages of `stored` at these positions, which ascend. */
  async pick(log: LogId, stored: RecordBatch, positions: ReadonlySet<Position>): Promise<RecordBatch[]> {
    const picked: RecordBatch[] = []
    for (const record of recordsOf(stored)) {
      let doneTo = record.position
      for (const at of positions) {
        if (at < doneTo || at >= record.position + record.count) continue
        const range = await this.#rangeAt(log, stored, record, at)
        const choose = ({ position }: RecordCursor): Choice => (position >= at && positions.has(position) ? 'take' : 'skip')
        picked.push(...batchesFrom(range, at).flatMap((messages) => this.#part(messages, choose) ?? []))
        doneTo = range.to
      }
    }
    return picked
  }

  #fill(page: PartialPage, range: Unpacked, from: Position): void {
    for (const messages of batchesFrom(range, from)) {
      const part = this.#part(messages, ({ position }, bytes, count) => {
        if (position < from) return 'skip'
        if (bytes < page.bytesLeft && count < page.recordsLeft) return 'take'
        page.next = position
        return 'stop'
      })
      if (part !== undefined) {
        page.batches.push(part)
        page.bytesLeft -= part.bytes.length
        page.recordsLeft -= part.recordCount
      }
      if (page.next !== undefined) return
    }
  }

  /** Copies the chosen records; undefined if there are none. `choose` gets the bytes and records taken so far. */
  #part(batch: RecordBatch, choose: (record: RecordCursor, bytes: number, count: number) => Choice): RecordBatch | undefined {
    const builder = this.#builder
    const cursor = new RecordCursor()
    cursor.reset(batch)
    while (cursor.next()) {
      const choice = choose(cursor, builder.size - BATCH_HEADER_BYTES, builder.recordCount)
      if (choice === 'stop') break
      if (choice === 'take' && batch.recordCount === 1) return batch
      if (choice === 'take') builder.copy(batch, cursor, builder.topic(topicOf(batch, cursor)), batch.basePosition)
    }
    if (builder.recordCount === 0) return undefined
    const part = builder.build()
    part.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
    return part
  }

  async #rangeAt(log: LogId, batch: RecordBatch, record: RecordCursor, at: Position): Promise<Unpacked> {
    const known = (): Unpacked | undefined => this.#cached(log, batch, record, at)
    const range =
      known() ??
      (await this.#unpacking.run(async () => {
        await this.#share.enter()
        return known() ?? (await this.#slicer.run(this.#unpack(log, batch, record, at)))
      }))
    await this.#share.enter()
    return range
  }

  /** The range that includes `at`, if it needs no unpacking. */
  #cached(log: LogId, batch: RecordBatch, record: RecordCursor, at: Position): Unpacked | undefined {
    if (!(record.attributes & ATTRIBUTE.packed)) return { from: at, to: at + 1, batches: [this.#singleRecordBatch(batch, record)] }
    if (isMarker(record.packed)) return { from: at, to: record.position + record.count, batches: [] }
    const key = keyOf(log, record)
    const ranges = this.#cache.get(key)
    if (ranges === undefined) return undefined
    this.#cache.delete(key)
    this.#cache.set(key, ranges)
    this.#idle.touch(key)
    return ranges.find(({ from, to }) => from <= at && at < to)
  }

  *#unpack(log: LogId, batch: RecordBatch, record: RecordCursor, at: Position): Sliced<Unpacked> {
    if (this.format === undefined) return { from: at, to: record.position + record.count, batches: [] }
    const range = yield* this.format.unpack(log, this.#singleRecordBatch(batch, record), at)
    const key = keyOf(log, record)
    this.#evictFor(sizeOf(range))
    this.#cache.set(key, [...(this.#cache.get(key) ?? []), range])
    this.#idle.touch(key)
    return range
  }

  /** The new range is cached however large it is; otherwise every small read of it would unpack it again. */
  #evictFor(bytes: number): void {
    this.#cacheBytes += bytes
    for (const [key, ranges] of this.#cache) {
      while (ranges.length > 0) {
        if (this.#cacheBytes <= this.#cacheBytesMax) return
        this.#cacheBytes -= sizeOf(ranges.shift() as Unpacked)
      }
      this.#drop(key)
    }
  }

  #drop(key: string): void {
    for (const range of this.#cache.get(key) ?? []) this.#cacheBytes -= sizeOf(range)
    this.#cache.delete(key)
    this.#idle.forget(key)
  }

  /** The record in a batch of its own, which begins at its position. */
  #singleRecordBatch(batch: RecordBatch, record: RecordCursor): RecordBatch {
    if (record.count === batch.recordCount && record.position === batch.basePosition) return batch
    this.#builder.copy(batch, record, this.#builder.topic(topicOf(batch, record)), record.position)
    const single = this.#builder.build()
    single.stamp(record.position, batch.appendTimeMs, batch.term)
    return single
  }
}

type Choice = 'take' | 'skip' | 'stop'

/** Yields one cursor, at each record in turn. */
function* recordsOf(batch: RecordBatch): Generator<RecordCursor, void> {
  const cursor = new RecordCursor()
  cursor.reset(batch)
  while (cursor.next()) yield cursor
}

function firstPositionOf(batch: RecordBatch): Position {
  const cursor = new RecordCursor()
  cursor.reset(batch)
  cursor.next()
  return cursor.position
}

/** Leaves out the batches before the one that holds `from`. */
function batchesFrom({ batches }: Unpacked, from: Position): readonly RecordBatch[] {
  const index = batches.findLastIndex((batch) => firstPositionOf(batch) <= from)
  return batches.slice(Math.max(0, index))
}

/** Includes the length of the record, which compaction changes. */
const keyOf = (log: LogId, { position, start, end }: RecordCursor): string => `${log} ${position} ${end - start}`
const sizeOf = ({ batches }: Unpacked): number => batches.reduce((sum, { bytes }) => sum + bytes.length, CACHE_OVERHEAD_BYTES)
const topicOf = (batch: RecordBatch, { topic }: RecordCursor): string => must(batch.topics[topic], 'a record has a topic of its batch')
