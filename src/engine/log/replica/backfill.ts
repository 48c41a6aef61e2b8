// SPDX-License-Identifier: Apache-2.0
// Backfills a partial replica with older records from a full replica, while new records keep arriving through Raft. A Raft log cannot
// grow at its front, so even a segment log puts these records in the key-value store, as inline references (reference.ts).
import { must } from '#base/assert'
import type { KvOperation } from '#base/port/kv'
import type { LogId, Position, ReadResult } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { isSharedBatch } from '#contract/record/shared-record'
import { FilterSet } from '../read/filter-set.ts'
import { endOf, firstRecordOf, RecordSelection } from '../read/record-selection.ts'
import { withoutDeleted } from '../shared/without-deleted.ts'
import type { PartialReplica } from '../state/replica-mode-table.ts'
import { ChunkBuilder } from '../store/chunk-builder.ts'
import { InlineChunkBuilder } from '../store/inline-chunk-builder.ts'
import { removalOf } from '../store/key-layout.ts'
import { addRecordKeys } from '../store/record-keys.ts'
import type { StripeMachine, StripeStore } from '../stripe-machine.ts'
import { withoutAborted } from '../transaction/aborted-index.ts'

const PAGE_BYTES = 1024 * 1024
/** Chunks removed in one write. */
const CHUNKS_STEP = 256

/** A replica that has all records. Rejects with notReady when none answers. */
export interface FullReplica {
  /** Records of all topics, as `EngineClient.read` gives them with `asStored`, and the aborted transactions among them. */
  readAll(log: LogId, from: Position, bytesMax: number): Promise<ReadResult>
  positionAt(log: LogId, timeMs: number): Promise<Position>
}

/** Serves `FullReplica.readAll`. `catchUp` resolves when this replica has everything committed. */
export async function readForCopy(
  machine: StripeMachine,
  from: Position,
  bytesMax: number,
  catchUp: () => Promise<void>,
): Promise<ReadResult> {
  for (;;) {
    const { removals } = machine.aborted
    const page = await machine.catchUp.readMatching(new FilterSet('all'), from, bytesMax)
    // A stale replica may take a transaction for open that the others have aborted and compacted.
    if (machine.stableEnd < page.next) await catchUp()
    const aborted = await machine.aborted.overlapping(from, page.next)
    if (machine.aborted.removals === removals) return aborted.length === 0 ? page : { ...page, aborted }
  }
}

export class Backfill {
  readonly #machine: StripeMachine
  readonly #store: StripeStore
  readonly #builder: ChunkBuilder
  readonly #selection = new RecordSelection()
  readonly #everything = new FilterSet('all')
  readonly #cursor = new RecordCursor()
  /** The next position to copy. Valid while `#since` and `#replacements` are current. */
  #at: Position = 0
  #since = 0
  #replacements = -1

  constructor(machine: StripeMachine) {
    this.#machine = machine
    this.#builder = machine.entries === undefined ? new ChunkBuilder() : new InlineChunkBuilder()
    this.#store = must(machine.stored, 'only a log that is stored is filled')
  }

  /** Copies one page and resolves with its size, with 'full' when the backfill is complete, or with 'early' when it cannot start yet. */
  async step(source: FullReplica): Promise<number | 'full' | 'early'> {
    const { log, replacement, end } = this.#machine
    const own = this.#assignment
    // After a snapshot the table may be newer than the records.
    if (own === undefined || end < own.from) return 'early'
    if (own.since !== this.#since || replacement.count !== this.#replacements) {
      const start = await source.positionAt(log, 0)
      await replacement.runExclusive(() => this.#start(own, start))
      return 0
    }
    if (this.#at >= own.from) {
      // The source may have evicted archived records anywhere in the copied range.
      this.#store.writer.add([this.#machine.archive.markEvicted(own.from)], 0)
      // Replaying the Raft log would not recover these records.
      await this.#store.writer.persist()
      // Nothing was removed from the tail while the replica was partial, so it can have records that the source has deleted.
      this.#machine.tail.evictStored(own.from)
      return 'full'
    }
    const page = await source.readAll(log, this.#at, PAGE_BYTES)
    // The index came from the leader, which may have compacted more than the source. Records without a row would count as committed.
    const forgotten = await this.#machine.aborted.forgotten(page.aborted ?? [])
    const batches = forgotten.length === 0 ? page.batches : withoutAborted(page.batches, forgotten, page.next)
    return await replacement.runExclusive(() => this.#storePage(own, { ...page, batches }))
  }

  get #assignment(): PartialReplica | undefined {
    const { own } = this.#machine.tables.replicaModes
    return own?.mode === 'backfilling' ? own : undefined
  }

  /** Deletes leftover records first, because they may have gaps. */
  async #start(own: PartialReplica, start: Position): Promise<void> {
    if (this.#assignment !== own) return
    const { log, writer, removed, prefix } = this.#store
    // The other replica may have compacted less.
    writer.add([{ key: log.keys.compaction, value: undefined }, ...prefix.clear()], 0)
    await writer.persist()
    for (let from = 0; ; ) {
      const chunks = await log.chunks(from, own.from, CHUNKS_STEP)
      const last = chunks.at(-1)
      if (last === undefined) break
      from = last.base + 1
      writer.add(
        chunks.flatMap((chunk) => removalOf(chunk, log.keys)),
        chunks.reduce((sum, { bytes }) => sum + bytes, 0),
      )
      await writer.persist()
    }
    // The copied records get different chunk boundaries.
    this.#machine.catchUp.clearCache()
    if (this.#assignment !== own) return
    const first = Math.min(start, own.from)
    if (first > this.#machine.start) {
      this.#machine.raiseStart(first)
      removed.startAt(first)
    }
    // The source does not say what thinning has removed.
    if (prefix.activeAges !== undefined) removed.startAt(own.from)
    this.#at = this.#machine.start
    this.#since = own.since
    this.#replacements = this.#machine.replacement.count
  }

  async #storePage(own: PartialReplica, { batches, next }: ReadResult): Promise<number> {
    // The backfill was cancelled or restarted while the page was being fetched.
    if (this.#assignment !== own || this.#machine.replacement.count !== this.#replacements) return 0
    // The index of shared partitions came from the leader, which may have cleaned more than the source. The cleaner would never find a
    // deleted record that has no row.
    const { sharedPartitions } = this.#machine.tables
    const kept = batches.flatMap((batch) => (isSharedBatch(batch) ? (withoutDeleted(batch, sharedPartitions) ?? []) : batch))
    let bytes = 0
    const apply = (operations: KvOperation[]): number => {
      bytes = this.#encode(own, kept, operations)
      return bytes
    }
    await this.#store.writer.updateTopics({ names: kept.flatMap(({ topics }) => topics), apply })
    this.#at = Math.min(Math.max(this.#at, next), own.from)
    return bytes
  }

  /** Returns the size of the runs. */
  #encode(own: PartialReplica, batches: readonly RecordBatch[], operations: KvOperation[]): number {
    const { log } = this.#store
    let bytes = 0
    for (const given of batches) {
      const wanted = { filters: this.#everything, from: this.#at, to: own.from }
      const selected = this.#selection.select([given], wanted, undefined)
      if (selected === undefined) continue
      // The log may begin inside a packed record.
      const base = Math.min(this.#at, firstRecordOf(selected).position)
      const batch = selected.basePosition < base ? this.#rebase(base, selected) : selected
      if (this.#builder.isFullFor(batch)) bytes += this.#close(operations)
      const end = endOf(batch)
      const topics = batch.topics.map((name) => this.#store.dictionary.touchOld(name, end - 1))
      addRecordKeys(log.keys, batch, topics, this.#cursor, operations)
      this.#builder.add(batch, topics, end)
    }
    if (!this.#builder.isEmpty) bytes += this.#close(operations)
    return bytes
  }

  /** Rebases a batch so that its chunk does not overlap the previous one. */
  #rebase(base: Position, batch: RecordBatch): RecordBatch {
    const builder = new RecordBatchBuilder()
    const cursor = this.#cursor
    cursor.reset(batch)
    while (cursor.next())
      builder.copy(batch, cursor, builder.topic(must(batch.topics[cursor.topic], 'a record has a topic of its batch')), base)
    const moved = builder.build()
    moved.stamp(base, batch.appendTimeMs, batch.term)
    return moved
  }

  #close(operations: KvOperation[]): number {
    return this.#builder.close(this.#store.log.keys, operations).bytes
  }
}
