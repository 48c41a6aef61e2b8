// SPDX-License-Identifier: Apache-2.0
// Groups consecutive batches of a segment log into a chunk that holds, for each topic, a reference to its records in the Raft log.
import { must } from '#base/assert'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import { COPIED_COUNT_MAX } from '#contract/record/packed-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { SpanCursor } from '#contract/record/span-cursor'
import type { Topic } from '../topic/topic.ts'
import { CHUNK_SPAN_MS_MAX, type ChunkWriter } from './chunk-builder.ts'
import { encodeChunk, type LogKeys } from './key-layout.ts'
import { ReferenceWriter } from './reference.ts'

/** A chunk is closed at this size, because a chunk scan reads all its batches. */
const CHUNK_BYTES = 128 * 1024
/** A few packed batches may share a larger chunk: their consumers fetch 1 MiB at a time, and every chunk costs two keys. */
const PACKED_CHUNK = { batchCount: 5, bytes: 512 * 1024 } as const
/** Bounds the entries that a chunk spans, because those without records are read too. */
const CHUNK_ENTRIES_MAX = 0x1_0000
/** A topic below this fraction of a chunk's bytes is referenced by pieces. The larger reference pays off in smaller reads. */
const PIECES_FRACTION = 1 / 4
/** The span arrays are reused up to this length. */
const SPANS_KEPT = 16_384

const NONE = -1

/** One topic's records in the chunk. Its spans form a list linked through `#spanNext`. */
interface Slot {
  readonly topic: Topic
  recordCount: number
  recordBytes: number
  firstSpan: number
  lastSpan: number
}

export class ReferenceBuilder implements ChunkWriter {
  readonly #batches: RecordBatch[] = []
  readonly #entries: number[] = []
  #bytes = 0
  #end: Position = 0
  #slots = new Map<Topic, Slot>()
  /** The slot of each topic of the current batch. */
  readonly #slotOf: (Slot | undefined)[] = []
  readonly #cursor = new SpanCursor()
  readonly #writer = new ReferenceWriter()
  /** Parallel arrays by span: the batch index, the byte range in that batch, and the topic's next span. */
  #spanBatch: number[] = []
  #spanStart: number[] = []
  #spanEnd: number[] = []
  #spanNext: number[] = []
  #spanCount = 0

  get isEmpty(): boolean {
    return this.#batches.length === 0
  }

  isFullFor(batch: RecordBatch, entry: number): boolean {
    const first = this.#batches[0]
    if (first === undefined) return false
    const bytesMax = batch.hasPacked && this.#batches.length < PACKED_CHUNK.batchCount ? PACKED_CHUNK.bytes : CHUNK_BYTES
    return (
      this.#bytes + batch.bytes.length > bytesMax ||
      entry - (this.#entries[0] as number) >= CHUNK_ENTRIES_MAX ||
      batch.basePosition - first.basePosition >= COPIED_COUNT_MAX ||
      batch.term !== first.term ||
      batch.appendTimeMs - first.appendTimeMs > CHUNK_SPAN_MS_MAX
    )
  }

  /** Records of a topic that is undefined are left out. */
  add(batch: RecordBatch, topics: readonly (Topic | undefined)[], end: Position, entry: number): void {
    const batchIndex = this.#batches.push(batch) - 1
    this.#entries.push(entry)
    this.#bytes += batch.bytes.length
    this.#end = end
    for (let at = 0; at < topics.length; at++) this.#slotOf[at] = this.#slot(topics[at])
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next()) {
      const slot = this.#slotOf[cursor.topic]
      if (slot === undefined) continue
      slot.recordCount += cursor.recordCount
      slot.recordBytes += cursor.end - cursor.start
      const span = this.#spanCount++
      this.#spanBatch[span] = batchIndex
      this.#spanStart[span] = cursor.start
      this.#spanEnd[span] = cursor.end
      this.#spanNext[span] = NONE
      if (slot.lastSpan === NONE) slot.firstSpan = span
      else this.#spanNext[slot.lastSpan] = span
      slot.lastSpan = span
    }
  }

  close(keys: LogKeys, operations: KvOperation[]): { readonly runs: number; readonly bytes: number } {
    const first = must(this.#batches[0], 'a chunk that is closed has a batch')
    const base = first.basePosition
    const topicIds: number[] = []
    for (const slot of this.#slots.values()) {
      // A batch may name a topic of which it has no record.
      if (slot.recordCount === 0) continue
      const { topic } = slot
      const key = keys.run(topic.id, base)
      operations.push({ key, value: this.#encodeReference(key, slot, first) })
      topicIds.push(topic.id)
    }
    const firstEntry = this.#entries[0] as number
    const extent = { first: firstEntry, count: (this.#entries.at(-1) as number) - firstEntry + 1, isTrimmed: false }
    operations.push({ key: keys.chunk(base), value: encodeChunk(this.#end, first.appendTimeMs, this.#bytes, topicIds, extent) })
    const bytes = this.#bytes
    this.#reset()
    return { runs: topicIds.length, bytes }
  }

  #encodeReference(key: Buffer, { recordCount, recordBytes, firstSpan }: Slot, first: RecordBatch): Buffer {
    const writer = this.#writer
    const firstEntry = this.#entries[this.#spanBatch[firstSpan] as number] as number
    const byPieces = recordBytes < this.#bytes * PIECES_FRACTION
    if (byPieces) writer.beginPieces(key, first.basePosition, recordCount, recordBytes, firstEntry, first.appendTimeMs, first.term)
    else writer.beginWhole(recordCount, recordBytes, firstEntry)
    for (let span = firstSpan; span !== NONE; span = this.#spanNext[span] as number) {
      const batchIndex = this.#spanBatch[span] as number
      const entry = this.#entries[batchIndex] as number
      if (!byPieces) {
        writer.entry(entry)
        continue
      }
      const batch = this.#batches[batchIndex] as RecordBatch
      writer.piece(entry, batch.basePosition, batch.bytes, this.#spanStart[span] as number, this.#spanEnd[span] as number)
    }
    return writer.finish(key)
  }

  #slot(topic: Topic | undefined): Slot | undefined {
    if (topic === undefined) return undefined
    const known = this.#slots.get(topic)
    if (known !== undefined) return known
    const slot = { topic, recordCount: 0, recordBytes: 0, firstSpan: NONE, lastSpan: NONE }
    this.#slots.set(topic, slot)
    return slot
  }

  #reset(): void {
    this.#batches.length = 0
    this.#entries.length = 0
    // A cleared Map would regrow in the old generation (D-1404).
    this.#slots = new Map()
    this.#slotOf.length = 0
    this.#bytes = 0
    this.#spanCount = 0
    if (this.#spanBatch.length <= SPANS_KEPT) return
    this.#spanBatch = []
    this.#spanStart = []
    this.#spanEnd = []
    this.#spanNext = []
  }
}
