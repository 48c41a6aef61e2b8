// SPDX-License-Identifier: Apache-2.0
// Carries what a stored log has applied into the key-value store: in order, one write at a time, each with the applied index (R8).
// Nothing waits for it but `persist`: entries are durable in the Raft log, and readers have the tail.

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

/** This many bytes do not wait for company. */
const FLUSH_BYTES = 256 * 1024
/** Bounds one write, and so the time for which building it holds up the loop. */
const WRITE_BYTES_MAX = 256 * 1024
/** What a packed batch counts for in a write: it stays in the Raft log, and only its place is stored. */
const PACKED_BYTES_MAX = 2048
/** The last positions of topics are stored again after this many runs: what is left for a start to work out is bounded by it. */
const TOPIC_SAVE_RUNS = 2048

/** What one entry changes. */
export interface AppliedEntry extends WrittenEntry {
  /** End of the log after it. */
  readonly end: Position
  /** Topics of the batch, in its order. */
  readonly topics: readonly Topic[]
  readonly operations: readonly KvOperation[]
  /** How many more operations the tables may add when the entry is written. */
  readonly deferredOperations?: number
  /** Its records are not kept here. */
  readonly isPassing?: boolean
  /** No chunk has records of before it and of after it. */
  readonly endsChunk?: boolean
}

/** What is stored besides the entries themselves, as of the moment of a write. */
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

/** Of what is applied, and not in the store yet. */
export interface BacklogBounds {
  /** Above it, applying waits too. */
  readonly bytesMax: number
  /** How long applied batches wait for company. */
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
  #roomWaiters: (() => void)[] = []
  /** Applied, written or not. */
  #appliedIndex = 0
  #appliedEnd: Position = 0
  /** Everything up to it is written. */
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

  /** Bytes of all records, those waiting excluded. */
  get storedBytes(): number {
    return this.#storedBytes
  }

  /** Goes on from what was stored. */
  begin(state: StoredState): void {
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

  /** Writes operations that belong to no entry, after everything applied so far. `freedBytes` of runs are among what they delete. */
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

  /** Undefined while the backlog is within its bound; else resolves when it is again. */
  room(): Promise<void> | undefined {
    if (this.#backlogBytes <= this.#backlog.bytesMax) return undefined
    return new Promise((resolve) => this.#roomWaiters.push(resolve))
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
    // Not at once: the entry at hand is acknowledged first.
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
    const whole = this.#queue.length === 0
    const index = whole ? this.#appliedIndex : must(last, 'a write that leaves entries behind has some').index
    const end = whole ? this.#appliedEnd : must(last, 'a write that leaves entries behind has some').end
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
    if (this.#backlogBytes <= this.#backlog.bytesMax) for (const resolve of this.#roomWaiters.splice(0)) resolve()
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
      if (entry.isPassing === true) {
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

  /** Other replicas have their records, and this one is asked which topics there are. */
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

/** Operations without a batch count too: they are a backlog as well. */
const sizeOf = (entry: AppliedEntry): number =>
  (entry.batch?.bytes.length ?? 0) + 64 * (entry.operations.length + (entry.deferredOperations ?? 0))
