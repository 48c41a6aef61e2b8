// SPDX-License-Identifier: Apache-2.0
// Write-behind from a log's applied entries to the key-value store: in order, one write at a time, each atomic with the applied index.
// Appends do not wait for it, because entries are durable in the Raft log and readers are served from the tail.

import { must } from '#base/assert'
import type { Clock, Timer } from '#base/port/clock'
import type { Kv, KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import type { WrittenEntry } from '../state/replicated-table.ts'
import type { Topic } from '../topic/topic.ts'
import type { TopicDictionary } from '../topic/topic-dictionary.ts'
import type { ChunkWriter } from './chunk-builder.ts'
import { encodeState, encodeTopic, type LogKeys, type StoredState } from './key-layout.ts'
import { addRecordKeys } from './record-keys.ts'

/** A backlog of this size is written without lingering. */
const FLUSH_BYTES = 256 * 1024
/** Bounds one write, and with it the time that encoding blocks the event loop. */
const WRITE_BYTES_MAX = 256 * 1024
/** The most that a packed batch counts towards a write. It stays in the Raft log, so only a reference is stored. */
const PACKED_BYTES_MAX = 2048
/** The topics' last positions are saved after this many runs, which bounds the chunks that a restart must scan. */
const TOPIC_SAVE_RUNS = 2048

/** The changes that one entry makes to the store. */
export interface AppliedEntry extends WrittenEntry {
  /** The end of the log after this entry. */
  readonly end: Position
  /** Parallel to `batch.topics`. */
  readonly topics: readonly Topic[]
  readonly operations: readonly KvOperation[]
  /** How many more operations the tables may add when the entry is written. */
  readonly deferredOperations?: number
  /** This replica is partial and does not store the batch's records. */
  readonly skipsRecords?: boolean
  /** Forces a chunk boundary at this entry. */
  readonly endsChunk?: boolean
}

/** The log's current state, which every write samples. */
export interface WriterSource {
  readonly start: Position
  readonly retainedUpTo: Position
  readonly missedBefore: Position
  readonly tablesIndex: number | undefined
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

interface SyncWaiter {
  readonly index: number
  readonly done: (index: number) => void
}

export class StateWriter {
  readonly #kv: Kv
  readonly #clock: Clock
  readonly #crash: (reason: Error) => void
  readonly #keys: LogKeys
  readonly #chunk: ChunkWriter
  readonly #dictionary: TopicDictionary
  readonly #source: WriterSource
  readonly #backlog: BacklogBounds
  readonly #cursor = new RecordCursor()
  #queue: AppliedEntry[] = []
  #backlogBytes = 0
  #writing = false
  #timer: Timer | undefined
  #syncWaiters: SyncWaiter[] = []
  #backlogWaiters: (() => void)[] = []
  #appliedIndex = 0
  #appliedEnd: Position = 0
  #writtenIndex = 0
  #storedBytes = 0
  #topicsSavedUpTo: Position = 0
  #runsSinceTopicSave = 0

  constructor(
    kv: Kv,
    clock: Clock,
    crash: (reason: Error) => void,
    keys: LogKeys,
    chunk: ChunkWriter,
    dictionary: TopicDictionary,
    source: WriterSource,
    backlog: BacklogBounds,
  ) {
    this.#kv = kv
    this.#clock = clock
    this.#crash = crash
    this.#keys = keys
    this.#chunk = chunk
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

  /** The size of all written records, excluding the backlog. */
  get storedBytes(): number {
    return this.#storedBytes
  }

  /** Resumes from the stored state. */
  restore(state: StoredState): void {
    this.#appliedIndex = this.#writtenIndex = state.appliedIndex
    this.#appliedEnd = state.end
    this.#storedBytes = state.storedBytes
    this.#topicsSavedUpTo = state.topicsSavedUpTo
  }

  enqueue(entry: AppliedEntry): void {
    this.#appliedIndex = entry.index
    this.#appliedEnd = entry.end
    this.#queue.push(entry)
    this.#backlogBytes += sizeOf(entry)
    this.#schedule()
  }

  /** Notes an entry that changes nothing. */
  advance(index: number): void {
    if (this.#queue.length > 0)
      this.enqueue({ index, end: this.#appliedEnd, batch: undefined, topics: [], operations: [], writer: undefined })
    else this.#appliedIndex = index
  }

  /** Queues maintenance operations behind everything applied so far. `freedBytes` is the net size of the runs that they delete. */
  add(operations: readonly KvOperation[], freedBytes: number): void {
    this.#storedBytes = Math.max(0, this.#storedBytes - freedBytes)
    this.enqueue({ index: this.#appliedIndex, end: this.#appliedEnd, batch: undefined, topics: [], operations, writer: undefined })
  }

  /** Makes everything applied so far durable; resolves with the index covered. */
  persist(): Promise<number> {
    return new Promise((done) => {
      this.#syncWaiters.push({ index: this.#appliedIndex, done })
      this.#write()
    })
  }

  /** Undefined while the backlog is within its limit; otherwise a promise that resolves when it is again. */
  backpressure(): Promise<void> | undefined {
    if (this.#backlogBytes <= this.#backlog.bytesMax) return undefined
    return new Promise((resolve) => this.#backlogWaiters.push(resolve))
  }

  #schedule(): void {
    if (this.#writing) return
    if (this.#backlogBytes >= FLUSH_BYTES) this.#write()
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
    while (this.#syncWaiters.length > 0 || this.#backlogBytes >= FLUSH_BYTES)
    this.#writing = false
    if (this.#queue.length > 0) this.#schedule()
  }

  async #writeSome(): Promise<void> {
    const count = this.#countOfNext()
    const entries = this.#queue.splice(0, count)
    const last = entries.at(-1)
    const drainsQueue = this.#queue.length === 0
    const index = drainsQueue ? this.#appliedIndex : must(last, 'a write that leaves entries behind has some').index
    const end = drainsQueue ? this.#appliedEnd : must(last, 'a write that leaves entries behind has some').end
    const operations = this.#encode(entries)
    this.#saveTopics(operations, end)
    operations.push({ key: this.#keys.state, value: this.#encodeState(index, end) })
    const covered = this.#syncWaiters.filter((waiter) => waiter.index <= index)
    await this.#kv.write(operations, { sync: covered.length > 0 })
    for (const entry of entries) this.#backlogBytes -= sizeOf(entry)
    this.#writtenIndex = Math.max(this.#writtenIndex, index)
    this.#source.onStored(end)
    this.#syncWaiters = this.#syncWaiters.filter((waiter) => !covered.includes(waiter))
    for (const waiter of covered) waiter.done(index)
    if (this.#backlogBytes <= this.#backlog.bytesMax) for (const resolve of this.#backlogWaiters.splice(0)) resolve()
  }

  #countOfNext(): number {
    let bytes = 0
    let count = 0
    for (const entry of this.#queue) {
      bytes += entry.batch?.hasPacked === true ? Math.min(sizeOf(entry), PACKED_BYTES_MAX) : sizeOf(entry)
      if (count > 0 && bytes > WRITE_BYTES_MAX) break
      count++
    }
    return count
  }

  #encode(entries: readonly AppliedEntry[]): KvOperation[] {
    const operations: KvOperation[] = []
    for (const entry of entries) {
      for (const operation of entry.operations) operations.push(operation)
      if (entry.endsChunk === true && !this.#chunk.isEmpty) this.#closeChunk(operations)
      if (entry.batch === undefined) continue
      if (entry.skipsRecords === true) {
        this.#saveNames(entry.topics, operations)
        continue
      }
      if (entry.batch.hasKeys) addRecordKeys(this.#keys, entry.batch, entry.topics, this.#cursor, operations)
      if (this.#chunk.isFullFor(entry.batch, entry.index)) this.#closeChunk(operations)
      this.#chunk.add(entry.batch, entry.topics, entry.end, entry.index)
    }
    if (!this.#chunk.isEmpty) this.#closeChunk(operations)
    this.#source.writeTables(entries, operations)
    return operations
  }

  /** A partial replica stores no records, but must still be able to list the topics. */
  #saveNames(topics: readonly Topic[], operations: KvOperation[]): void {
    this.#runsSinceTopicSave += topics.length
    for (const topic of topics) {
      if (topic.isSaved) continue
      topic.savedLast = topic.last
      operations.push({ key: this.#keys.topic(topic.name), value: encodeTopic(topic.id, topic.last) })
    }
  }

  #closeChunk(operations: KvOperation[]): void {
    const { runs, bytes } = this.#chunk.close(this.#keys, operations)
    this.#storedBytes += bytes
    this.#runsSinceTopicSave += runs
  }

  #saveTopics(operations: KvOperation[], end: Position): void {
    if (this.#runsSinceTopicSave < TOPIC_SAVE_RUNS) return
    for (const topic of this.#dictionary.recent(this.#topicsSavedUpTo)) {
      if (!topic.isSaved || topic.savedLast === topic.last) continue
      topic.savedLast = topic.last
      operations.push({ key: this.#keys.topic(topic.name), value: encodeTopic(topic.id, topic.last) })
    }
    this.#topicsSavedUpTo = end
    this.#runsSinceTopicSave = 0
  }

  #encodeState(appliedIndex: number, end: Position): Buffer {
    const { tablesIndex } = this.#source
    return encodeState({
      appliedIndex,
      end,
      start: this.#source.start,
      nextTopicId: this.#dictionary.nextId,
      storedBytes: this.#storedBytes,
      topicsSavedUpTo: this.#topicsSavedUpTo,
      retainedUpTo: Math.min(this.#source.retainedUpTo, end),
      missedBefore: this.#source.missedBefore,
      ...(tablesIndex !== undefined && { tablesIndex }),
    })
  }
}

/** Each operation counts as 64 bytes, so that control records and maintenance also cause backpressure. */
const sizeOf = (entry: AppliedEntry): number =>
  (entry.batch?.bytes.length ?? 0) + 64 * (entry.operations.length + (entry.deferredOperations ?? 0))
