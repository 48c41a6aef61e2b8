// SPDX-License-Identifier: Apache-2.0
// Write-behind from a log's applied entries to the key-value store: in order, one write at a time, each atomic with the applied index.
// Appends do not wait for it, because entries are durable in the Raft log and readers are served from the tail.
// Topics get their ids here and not when they are applied, because a topic that is not cached needs an asynchronous lookup.

import { must } from '#base/assert'
import type { Clock, Timer } from '#base/port/clock'
import type { Kv, KvOperation } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { WrittenEntry } from '../state/replicated-table.ts'
import type { Topic } from '../topic/topic.ts'
import type { TopicDictionary } from '../topic/topic-dictionary.ts'
import type { ChunkWriter } from './chunk-builder.ts'
import { chunkBaseOf, encodeState, isChunkKey, type LogKeys, type StoredState } from './key-layout.ts'
import { addRecordKeys } from './record-keys.ts'

/** A backlog of this size is written without lingering. */
const FLUSH_BYTES = 256 * 1024
/** So are this many entries, which bounds the pause for encoding them. */
const FLUSH_ENTRIES = 256
/** FLUSH_BYTES for packed batches that stay in the Raft log. Each needs only two small rows, so a write should cover several. */
const PACKED_FLUSH_BYTES = 2 * 1024 * 1024
/** Bounds one write, and with it the time that encoding blocks the event loop. */
const WRITE_BYTES_MAX = 256 * 1024
/** The most that a packed batch counts towards a write if it stays in the Raft log, so that only a reference is stored. */
const PACKED_BYTES_MAX = 2048
/** An entry's objects take about a kilobyte however small its batch is, so a limit on bytes alone does not bound the backlog's memory. */
export const BACKLOG_ENTRIES_MAX = 50_000

/** A change to the topic dictionary, which runs while its write is encoded. */
export interface TopicUpdate {
  /** All topics that `apply` uses. */
  readonly names: readonly string[]
  /** Returns the size of the runs that it adds. */
  apply(operations: KvOperation[]): number
}

/** The changes that one entry makes to the store. */
export interface AppliedEntry extends WrittenEntry {
  /** The end of the log after this entry. */
  readonly end: Position
  readonly operations: readonly KvOperation[]
  /** How many more operations the tables may add when the entry is written. */
  readonly deferredOperations?: number
  /** This replica is partial and does not store the batch's records. */
  readonly skipsRecords?: boolean
  /** Forces a chunk boundary at this entry. */
  readonly endsChunk?: boolean
  readonly update?: TopicUpdate
}

/** The log's current state, which every write samples. */
export interface WriterSource {
  readonly start: Position
  readonly retainedUpTo: Position
  readonly missedBefore: Position
  readonly tablesIndex: number | undefined
  readonly storesInline: boolean
  /** Whether new records stay in the Raft log only. */
  readonly storesReferences: boolean
  /** Adds the operations that the tables deferred for these entries. */
  writeTables(entries: readonly WrittenEntry[], operations: KvOperation[]): void
  /** Everything before `end` is in the store. */
  onStored(end: Position): void
}

/** Limits on the entries that are applied but not yet written. */
export interface BacklogBounds {
  /** Backpressure: applying pauses above this size. */
  readonly bytesMax: number
  /** How long a write is delayed to collect more batches. */
  readonly lingerMs: number
}

/** Shortens the linger time by up to 14 %, depending on the log. Logs that write in step would add up to one long pause. */
export const staggered = ({ bytesMax, lingerMs }: BacklogBounds, log: LogId): BacklogBounds => ({
  bytesMax,
  lingerMs: lingerMs * (1 - 0.02 * ((3 * log) % 8)),
})

export interface ChunkBuilders {
  readonly chunkBuilder: ChunkWriter
  /** For a segment log while it stores its records inline. */
  readonly inlineChunkBuilder: ChunkWriter
}

interface WriteWaiter {
  readonly index: number
  /** How many entries had been queued in all. Maintenance entries share an index. */
  readonly queued: number
  readonly sync: boolean
  readonly done: (index: number) => void
}

export class StateWriter {
  /** Whether a topic needs a run for each batch. Undefined if none does. */
  hasShortRuns: ((topic: string) => boolean) | undefined
  readonly #kv: Kv
  readonly #clock: Clock
  readonly #crash: (reason: Error) => void
  readonly #keys: LogKeys
  readonly #builders: ChunkBuilders
  readonly #dictionary: TopicDictionary
  readonly #source: WriterSource
  readonly #backlog: BacklogBounds
  readonly #cursor = new RecordCursor()
  #queue: AppliedEntry[] = []
  #backlogBytes = 0
  /** The part of the backlog that is being written, which `#storedBytes` already includes. */
  #inFlightBytes = 0
  #writing = false
  #timer: Timer | undefined
  #waiters: WriteWaiter[] = []
  #backlogWaiters: (() => void)[] = []
  #appliedIndex = 0
  #appliedEnd: Position = 0
  #writtenIndex = 0
  #storedBytes = 0
  /** How many entries have left the queue. */
  #dequeued = 0
  #version = 0
  #rewrites = 0
  #writtenEnd: Position = 0
  #flushBytes = FLUSH_BYTES
  /** The topics with short runs in the open chunk. */
  readonly #shortRuns = new Set<string>()

  constructor(
    kv: Kv,
    clock: Clock,
    crash: (reason: Error) => void,
    keys: LogKeys,
    builders: ChunkBuilders,
    dictionary: TopicDictionary,
    source: WriterSource,
    backlog: BacklogBounds,
  ) {
    this.#kv = kv
    this.#clock = clock
    this.#crash = crash
    this.#keys = keys
    this.#builders = builders
    this.#dictionary = dictionary
    this.#source = source
    this.#backlog = backlog
  }

  /** Bytes of batches that the store does not have yet. */
  get backlogBytes(): number {
    return this.#backlogBytes
  }

  /** Everything up to this entry is in the store, or changes nothing there. */
  get writtenIndex(): number {
    return this.#queue.length === 0 && !this.#writing ? this.#appliedIndex : this.#writtenIndex
  }

  /** Grows after each change of the stored log. */
  get version(): number {
    return this.#version
  }

  /** Grows after each write that has changed a chunk other than by appending it. */
  get rewrites(): number {
    return this.#rewrites
  }

  /** The size of the records that are written or being written. */
  get storedBytes(): number {
    return this.#storedBytes
  }

  /** The size of all applied records, including those that wait for a write. */
  get totalBytes(): number {
    return this.#storedBytes + this.#backlogBytes - this.#inFlightBytes
  }

  /** The number of topics. New ones in the backlog are included only if they can be told without a lookup. */
  get topicCount(): number {
    const dictionary = this.#dictionary
    if (!dictionary.isFullyCached || this.#queue.length === 0) return dictionary.size
    const added = new Set<string>()
    for (const { batch } of this.#queue) for (const name of batch?.topics ?? NO_NAMES) if (!dictionary.isCached(name)) added.add(name)
    return dictionary.size + added.size
  }

  /** Resumes from the stored state. */
  restore(state: StoredState): void {
    this.#appliedIndex = this.#writtenIndex = state.appliedIndex
    this.#appliedEnd = this.#writtenEnd = state.end
    this.#rewrites++
    this.#storedBytes = state.storedBytes
    this.#version++
  }

  enqueue(entry: AppliedEntry): void {
    this.#appliedIndex = entry.index
    this.#appliedEnd = entry.end
    this.#queue.push(entry)
    this.#backlogBytes += sizeOf(entry)
    if (entry.batch !== undefined) this.#flushBytes = this.#isReferenced(entry) ? PACKED_FLUSH_BYTES : FLUSH_BYTES
    this.#schedule()
  }

  /** Notes an entry that changes nothing. */
  advance(index: number): void {
    if (this.#queue.length > 0) this.enqueue({ index, end: this.#appliedEnd, batch: undefined, operations: [], writer: undefined })
    else this.#appliedIndex = index
  }

  /** Queues maintenance operations behind everything applied so far. `freedBytes` is the net size of the runs that they delete. */
  add(operations: readonly KvOperation[], freedBytes: number): void {
    this.#storedBytes = Math.max(0, this.#storedBytes - freedBytes)
    this.enqueue({ index: this.#appliedIndex, end: this.#appliedEnd, batch: undefined, operations, writer: undefined })
  }

  /** Changes the dictionary after everything applied so far. Resolves when the store has the change. */
  updateTopics(update: TopicUpdate): Promise<void> {
    const deferredOperations = 2 * update.names.length
    this.enqueue({
      index: this.#appliedIndex,
      end: this.#appliedEnd,
      batch: undefined,
      operations: [],
      writer: undefined,
      update,
      deferredOperations,
    })
    return this.flush()
  }

  /** Removes those of the topics that have no records at or after `position`, and resolves with their number. */
  async removeTopics(names: readonly string[], position: Position): Promise<number> {
    let count = 0
    const apply = (operations: KvOperation[]): number => {
      for (const name of names) if (this.#dictionary.removeIfBefore(name, position, operations)) count++
      return 0
    }
    await this.updateTopics({ names, apply })
    return count
  }

  /** Resolves when the store and the dictionary have everything applied so far, not necessarily durably. */
  async flush(): Promise<void> {
    if (this.#queue.length > 0 || this.#writing) await this.#written(false)
  }

  /** Makes everything applied so far durable; resolves with the index covered. */
  persist(): Promise<number> {
    return this.#written(true)
  }

  /** Undefined while the backlog is within its limit; otherwise a promise that resolves when it is again. */
  backpressure(): Promise<void> | undefined {
    if (!this.#isBackedUp) return undefined
    return new Promise((resolve) => this.#backlogWaiters.push(resolve))
  }

  get #isBackedUp(): boolean {
    return this.#backlogBytes > this.#backlog.bytesMax || this.#queue.length > BACKLOG_ENTRIES_MAX
  }

  #written(sync: boolean): Promise<number> {
    return new Promise((done) => {
      this.#waiters.push({ index: this.#appliedIndex, queued: this.#dequeued + this.#queue.length, sync, done })
      this.#write()
    })
  }

  get #chunk(): ChunkWriter {
    return this.#source.storesInline ? this.#builders.inlineChunkBuilder : this.#builders.chunkBuilder
  }

  #schedule(): void {
    if (this.#writing) return
    if (this.#backlogBytes >= this.#flushBytes || this.#queue.length >= FLUSH_ENTRIES) this.#write()
    else this.#timer ??= this.#clock.after(this.#backlog.lingerMs, () => this.#write())
  }

  #write(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    if (this.#writing) return
    this.#writing = true
    // Deferred, so that the current entry is acknowledged first.
    queueMicrotask(() => this.#drain().catch((error: Error) => this.#crash(error)))
  }

  async #drain(): Promise<void> {
    do await this.#writeSome()
    while (this.#waiters.length > 0 || this.#backlogBytes >= this.#flushBytes)
    this.#writing = false
    if (this.#queue.length > 0) this.#schedule()
  }

  async #writeSome(): Promise<void> {
    const count = this.#countOfNext()
    const entries = this.#queue.splice(0, count)
    this.#dequeued += count
    const last = entries.at(-1)
    const drainsQueue = this.#queue.length === 0
    const index = drainsQueue ? this.#appliedIndex : must(last, 'a write that leaves entries behind has some').index
    const end = drainsQueue ? this.#appliedEnd : must(last, 'a write that leaves entries behind has some').end
    if (this.#needsLookup(entries)) await this.#dictionary.prefetch(entries.flatMap(namesOf))
    const operations = this.#encode(entries)
    for (const entry of entries) this.#inFlightBytes += sizeOf(entry)
    this.#dictionary.save(end, operations)
    operations.push({ key: this.#keys.state, value: this.#encodeState(index, end) })
    const covered = this.#waiters.filter((waiter) => waiter.index <= index && waiter.queued <= this.#dequeued)
    await this.#kv.write(operations, { sync: covered.some(({ sync }) => sync) })
    if (entries.length > 0) this.#version++
    if (operations.some(({ key }) => isChunkKey(key) && chunkBaseOf(key) < this.#writtenEnd)) this.#rewrites++
    this.#writtenEnd = end
    this.#dictionary.onWritten()
    this.#backlogBytes -= this.#inFlightBytes
    this.#inFlightBytes = 0
    this.#writtenIndex = Math.max(this.#writtenIndex, index)
    this.#source.onStored(end)
    this.#waiters = this.#waiters.filter((waiter) => !covered.includes(waiter))
    for (const waiter of covered) waiter.done(index)
    if (!this.#isBackedUp) for (const resolve of this.#backlogWaiters.splice(0)) resolve()
  }

  #countOfNext(): number {
    let bytes = 0
    let count = 0
    for (const entry of this.#queue) {
      bytes += this.#isReferenced(entry) ? Math.min(sizeOf(entry), PACKED_BYTES_MAX) : sizeOf(entry)
      if (count > 0 && bytes > WRITE_BYTES_MAX) break
      count++
    }
    return count
  }

  /** Whether the entry is a packed batch of which the store gets only a reference. */
  #isReferenced({ batch }: AppliedEntry): boolean {
    return batch?.hasPacked === true && this.#source.storesReferences
  }

  #needsLookup(entries: readonly AppliedEntry[]): boolean {
    const dictionary = this.#dictionary
    if (!dictionary.hasIdsFor(entries.reduce((count, entry) => count + namesOf(entry).length, 0))) return true
    if (dictionary.isFullyCached) return false
    for (const entry of entries) for (const name of namesOf(entry)) if (!dictionary.isCached(name)) return true
    return false
  }

  #encode(entries: readonly AppliedEntry[]): KvOperation[] {
    const operations: KvOperation[] = []
    for (const entry of entries) {
      for (const operation of entry.operations) operations.push(operation)
      if (entry.endsChunk === true && !this.#chunk.isEmpty) this.#closeChunk(operations)
      if (entry.update !== undefined) this.#storedBytes += entry.update.apply(operations)
      if (entry.batch === undefined) continue
      const topics = this.#touch(entry.batch.topics, entry.end - 1)
      // A partial replica stores no records, but must still be able to list the topics.
      if (entry.skipsRecords === true) {
        this.#dictionary.countRuns(topics.length)
        continue
      }
      if (entry.batch.hasKeys) addRecordKeys(this.#keys, entry.batch, topics, this.#cursor, operations)
      if (this.#chunk.isFullFor(entry.batch, entry.index)) this.#closeChunk(operations)
      if (this.hasShortRuns !== undefined) this.#beginShortRuns(entry.batch.topics.filter(this.hasShortRuns), operations)
      this.#chunk.add(entry.batch, topics, entry.end, entry.index)
    }
    if (!this.#chunk.isEmpty) this.#closeChunk(operations)
    this.#source.writeTables(entries, operations)
    return operations
  }

  #beginShortRuns(topics: readonly string[], operations: KvOperation[]): void {
    if (topics.some((topic) => this.#shortRuns.has(topic))) this.#closeChunk(operations)
    for (const topic of topics) this.#shortRuns.add(topic)
  }

  #touch(names: readonly string[], last: Position): readonly Topic[] {
    const topics = new Array<Topic>(names.length)
    for (let at = 0; at < names.length; at++) topics[at] = this.#dictionary.touch(names[at] as string, last)
    return topics
  }

  #closeChunk(operations: KvOperation[]): void {
    const { runs, bytes } = this.#chunk.close(this.#keys, operations)
    this.#storedBytes += bytes
    this.#dictionary.countRuns(runs)
    if (this.#shortRuns.size > 0) this.#shortRuns.clear()
  }

  #encodeState(appliedIndex: number, end: Position): Buffer {
    const { tablesIndex } = this.#source
    return encodeState({
      appliedIndex,
      end,
      start: this.#source.start,
      nextTopicId: this.#dictionary.nextId,
      storedBytes: this.#storedBytes,
      topicsSavedUpTo: this.#dictionary.savedUpTo,
      topicCount: this.#dictionary.size,
      retainedUpTo: Math.min(this.#source.retainedUpTo, end),
      missedBefore: this.#source.missedBefore,
      ...(tablesIndex !== undefined && { tablesIndex }),
    })
  }
}

const NO_NAMES: readonly string[] = []

const namesOf = ({ batch, update }: AppliedEntry): readonly string[] => batch?.topics ?? update?.names ?? NO_NAMES

/** Each operation counts as 64 bytes, so that control records and maintenance also cause backpressure. */
const sizeOf = (entry: AppliedEntry): number =>
  (entry.batch?.bytes.length ?? 0) + 64 * (entry.operations.length + (entry.deferredOperations ?? 0))
