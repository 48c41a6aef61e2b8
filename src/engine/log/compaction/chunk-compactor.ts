// SPDX-License-Identifier: Apache-2.0
// Rewrites the chunks of a segment log with only the messages that survive compaction. The survivors move into the store as inline
// references (reference.ts), atomically with their chunk, so a crash never leaves a chunk half rewritten. Chunks move in log order,
// which snapshots rely on.

import { must } from '#base/assert'
import { type Sliced, Slicer } from '#base/async/slicer'
import type { Clock } from '#base/port/clock'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { KeepsMessage, MessageKey, PackedFormat, Remainder } from '#contract/client/partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { isMarker } from '#contract/record/packed-record'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { type Chunk, encodeChunk } from '../store/key-layout.ts'
import { encodeInline } from '../store/reference.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import { belongsTo, type RecordPredicate } from '../transaction/aborted-index.ts'
import type { Survivors } from './survivors.ts'

/** A step ends when it reaches either limit. */
const STEP = { chunks: 256, bytes: 1024 * 1024 } as const

export interface CompactionStepResult {
  readonly keptBytes: number
  /** The original bytes of the rewritten chunks, by whether they were in the log's files or in the store. */
  readonly leftFilesBytes: number
  readonly leftStoreBytes: number
}

/** Call only within `Replacement.runExclusive`. All methods reject with dataDamaged. */
export class ChunkCompactor {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #format: PackedFormat
  readonly #slicer: Slicer
  readonly #builder = new RecordBatchBuilder()

  constructor(machine: StripeMachine, format: PackedFormat, clock: Clock) {
    this.#machine = machine
    this.#store = must(machine.stored, 'only a log that is stored is compacted')
    this.#format = format
    this.#slicer = new Slicer(clock)
  }

  /** One step's worth of the chunks that overlap [from, to). */
  async next(from: Position, to: Position): Promise<readonly Chunk[]> {
    const { log } = this.#store
    const chunks = from < to ? await log.chunks(await log.chunkBaseAt(Math.max(from, this.#machine.start)), to, STEP.chunks) : []
    let bytes = 0
    return chunks.filter((chunk) => {
      bytes += chunk.bytes
      return bytes - chunk.bytes < STEP.bytes
    })
  }

  /** Visits each committed message of the chunks, in order. */
  async scan(chunks: readonly Chunk[], visit: (position: Position, key: MessageKey | undefined) => void): Promise<void> {
    const cursor = new RecordCursor()
    const keeps = (delta: number, key: MessageKey | undefined): boolean => {
      visit(cursor.position + delta, key)
      return true
    }
    const isAborted = await this.#abortedIn(chunks)
    for (const batch of await this.#read(chunks)) {
      cursor.reset(batch)
      while (cursor.next()) {
        const isMessages = cursor.packed !== undefined && !isMarker(cursor.packed)
        if (isMessages) await this.#slicer.run(this.#compactRecord(batch, cursor, keeps, isAborted))
      }
    }
  }

  /** Keeps only the survivors. Resolves when that is durable and the Raft entries may be released. */
  async compact(chunks: readonly Chunk[], survivors: Survivors): Promise<CompactionStepResult> {
    const batches = await this.#read(chunks)
    const isAborted = await this.#abortedIn(chunks)
    const operations: KvOperation[] = []
    const result = { keptBytes: 0, leftFilesBytes: 0, leftStoreBytes: 0 }
    for (const chunk of chunks) {
      const own = batches.filter(({ basePosition }) => basePosition >= chunk.base && basePosition < chunk.end)
      const { run, isChanged } = await this.#runOf(chunk, own, survivors, isAborted, operations)
      const isInFiles = chunk.extent?.count !== 0
      if (!isChanged && !isInFiles) {
        result.keptBytes += chunk.bytes
        continue
      }
      this.#replace(chunk, run, operations)
      result.keptBytes += run?.bytes.length ?? 0
      result[isInFiles ? 'leftFilesBytes' : 'leftStoreBytes'] += chunk.bytes
    }
    if (operations.length === 0 || this.#machine.isAbandoned) return result
    const { writer } = this.#store
    this.#machine.tail.evictStored((chunks.at(-1) as Chunk).end)
    writer.add(operations, chunks.reduce((sum, { bytes }) => sum + bytes, 0) - result.keptBytes)
    await writer.persist()
    return result
  }

  /** Builds the run of a chunk's survivors, if there are any. Records keep their positions and counts. Adds the removal of index rows to `operations`. */
  async #runOf(
    chunk: Chunk,
    batches: readonly RecordBatch[],
    survivors: Survivors,
    isAborted: RecordPredicate,
    operations: KvOperation[],
  ): Promise<{ run: RecordBatch | undefined; isChanged: boolean }> {
    const builder = this.#builder
    const cursor = new RecordCursor()
    const keepsOfRecord = (delta: number, key: MessageKey | undefined, isTombstone: boolean): boolean =>
      survivors.keeps(cursor.position + delta, key, isTombstone)
    let isChanged = false
    for (const batch of batches) {
      cursor.reset(batch)
      while (cursor.next()) {
        const { packed } = cursor
        const name = must(batch.topics[cursor.topic], 'a record has a topic of its batch')
        let left: Remainder = 'all'
        if (isMarker(packed)) left = this.#compactMarker(cursor, survivors, isAborted, operations)
        else if (packed !== undefined) left = await this.#slicer.run(this.#compactRecord(batch, cursor, keepsOfRecord, isAborted))
        isChanged ||= left !== 'all'
        if (left === 'all') builder.copy(batch, cursor, builder.topic(name), chunk.base)
        else if (left !== 'none' && packed !== undefined)
          builder.appendPacked(builder.topic(name), { ...packed, newestMs: left.newestMs }, left.payload, cursor.position - chunk.base)
      }
    }
    const run = builder.recordCount === 0 ? undefined : builder.build()
    run?.stamp(chunk.base, chunk.appendTimeMs, batches[0]?.term ?? 0)
    return { run, isChanged }
  }

  #replace({ base, end, appendTimeMs, topicIds, extent }: Chunk, run: RecordBatch | undefined, operations: KvOperation[]): void {
    const { keys } = this.#store.log
    const key = keys.run(must(topicIds.length === 1 ? topicIds[0] : undefined, 'a partition has one topic'), base)
    const moved = { ...must(extent, 'a partition is of type segment'), count: 0, isTrimmed: true }
    operations.push(
      { key, value: run && encodeInline(key, run.recordCount, run.bytes) },
      { key: keys.chunk(base), value: run && encodeChunk(end, appendTimeMs, run.bytes.length, topicIds, moved) },
    )
  }

  async #read(chunks: readonly Chunk[]): Promise<readonly RecordBatch[]> {
    const sets = await this.#store.records.ofChunks(chunks, new Set(chunks.flatMap(({ topicIds }) => topicIds)))
    return sets.flat()
  }

  async #abortedIn(chunks: readonly Chunk[]): Promise<RecordPredicate> {
    return belongsTo(await this.#machine.aborted.overlapping(chunks[0]?.base ?? 0, chunks.at(-1)?.end ?? 0))
  }

  /**
   * Consumers need the log's last marker to reach the end offset, and that of an aborted transaction while they may still meet its
   * records. Other markers are dropped at once (D-1203).
   */
  #compactMarker(marker: RecordCursor, survivors: Survivors, isAborted: RecordPredicate, operations: KvOperation[]): 'all' | 'none' {
    const { position } = marker
    if (position >= this.#machine.stableEnd - 1) return 'all'
    if (!isAborted(marker)) return 'none'
    if (survivors.keepsAbortMarker(position)) return 'all'
    operations.push(this.#machine.aborted.removalOf(position))
    return 'none'
  }

  *#compactRecord(batch: RecordBatch, record: RecordCursor, keeps: KeepsMessage, isAborted: RecordPredicate): Sliced<Remainder> {
    yield
    const { payloadStart, end } = record
    if (isAborted(record)) return 'none'
    // Written while the topic was external.
    if ((record.attributes & ATTRIBUTE.external) !== 0) return 'all'
    return yield* this.#format.compact(batch.bytes.subarray(payloadStart, end), keeps)
  }
}
