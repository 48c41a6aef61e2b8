// SPDX-License-Identifier: Apache-2.0
// Filtered reads of one log, whose cost follows the matching records rather than the log's size. A read uses the per-topic index,
// scans the chunks when too many topics match, and continues in the in-memory tail. Each call does bounded work and returns the
// position to resume from. Pointers are returned as they are, and so are the packed records of a page that has one.

import { must } from '#base/assert'
import { partitionPoint } from '#base/collection/binary-search'
import { isCorruptTable } from '#base/port/kv'
import type { Counter } from '#base/port/metrics'
import type { AbortedTransaction, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Replacement } from '../replica/replacement.ts'
import type { Chunk } from '../store/key-layout.ts'
import type { StoredLog } from '../store/stored-log.ts'
import type { RecordSet, StoredRecords, TopicReader } from '../store/stored-records.ts'
import type { Tail, TailEntry } from '../tail.ts'
import type { TopicDictionary } from '../topic/topic-dictionary.ts'
import { type AbortedIndex, filterBatch, withoutAborted } from '../transaction/aborted-index.ts'
import type { ChunkSource } from './chunk-pages.ts'
import { FilterSet } from './filter-set.ts'
import { hasPointers, payloadBytesOf, positionAfter } from './payloads.ts'
import { type RecordQuery, RecordSelection } from './record-selection.ts'
import { type RemovalHistory, withRemovals } from './removal-report.ts'
import type { Unpacker } from './unpacker.ts'

/** With more matching topics, the read scans chunks instead of merging the topics' runs. */
const TOPICS_MAX = 256
/** A chunk with more matching topics is dense: scanning the following chunks is cheaper than reading each topic. */
const DENSE_TOPICS = 8
/** Up to this many matching topics are always read individually. */
const SINGLE_TOPICS = 2
/** The maximum number of chunks, and of topics in them, that one read scans. */
const CHUNKS_SCANNED_MAX = 512
const CHUNK_TOPICS_SCANNED_MAX = 16_384
/** A seek in one topic's index costs about as much as scanning this many topic ids of chunks. */
const TOPIC_IDS_PER_SEEK = 1024
/** The first page of a chunk scan, which is about what a session consumes at a time. */
const CHUNKS_FIRST = 4
/** The largest first page for a partition, whose consumers fetch 1 MiB at a time. */
const CHUNKS_FIRST_OF_PARTITION = 20
/** The maximum number of chunks whose runs are fetched together. */
const CHUNKS_FETCHED_MAX = 16
/** The maximum number of tail batches that one read scans. */
const TAIL_SCANNED_MAX = 2048
/** A page of pointers is not cut below this many payload bytes, because each page may cost a request to the archive. */
const POINTER_PAGE_BYTES_MIN = 256 * 1024

/** The view of a log that reads need. */
export interface ReadableLog {
  readonly log: LogId
  /** The log was deleted: reads return nothing and ignore errors. */
  readonly isAbandoned: boolean
  readonly replacement: Replacement
  readonly start: Position
  readonly stableEnd: Position
  readonly aborted: AbortedIndex
  readonly missedBefore: Position
  /** Raft entries before this index may have been compacted. */
  readonly neededFrom: number
  /** By topic, the position before which its records are deleted, but possibly still stored. */
  readonly pendingDeletions: ReadonlyMap<string, Position>
  readonly retained: { readonly neededFrom: Position }
  /** Throws notReady when records from this position on must be read from another node. */
  requireLocal(from: Position): void
  readonly tail: Tail
  /** Undefined for a log that is only in memory. */
  readonly stored:
    | ({
        readonly log: StoredLog
        readonly pages: ChunkSource
        readonly records: StoredRecords
        readonly dictionary: TopicDictionary
      } & RemovalHistory)
    | undefined
}

/** How often each plan was chosen. */
export interface PlanCounters {
  readonly nothing: Counter
  readonly topics: Counter
  readonly chunks: Counter
  readonly tail: Counter
}

interface Limits {
  readonly bytesMax: number
  readonly recordsMax: number
  /** Whether a pointer counts with the size of its payload. */
  readonly countsPayloads: boolean
  readonly withHistory?: boolean | undefined
}

/** The state of one read. */
interface Progress extends Limits {
  readonly filters: FilterSet
  batches: RecordBatch[]
  bytes: number
  records: number
  /** The next position to scan. */
  at: Position
  /** The read has reached one of its limits. */
  full: boolean
  /** The read has used the topic index. */
  hasSought: boolean
}

export type ReadPlan = keyof PlanCounters

export class CatchUpReader {
  readonly #log: ReadableLog
  readonly #plans: PlanCounters
  readonly #unpacker: Unpacker
  readonly #selection = new RecordSelection()
  readonly #everything = new FilterSet('all')
  readonly #recent = new RecentChunks()
  readonly #planCounts: Record<ReadPlan, number> = { nothing: 0, topics: 0, chunks: 0, tail: 0 }

  constructor(log: ReadableLog, plans: PlanCounters, unpacker: Unpacker) {
    this.#unpacker = unpacker
    this.#log = log
    this.#plans = plans
  }

  /** How often each plan was chosen in this log. */
  get planCounts(): Readonly<Record<ReadPlan, number>> {
    return this.#planCounts
  }

  /**
   * A read whose pointers will be resolved, so `bytesMax` counts their payloads. A `request.from` past the end, which implies that the
   * log lost records, reads from the end. Rejects with dataDamaged.
   */
  read(request: Omit<ReadRequest, 'log'>, filters = new FilterSet(request.filters)): Promise<ReadResult> {
    const { from, bytesMax, recordsMax = Number.POSITIVE_INFINITY, asStored = false, withHistory } = request
    return this.#read(filters, from, { bytesMax, recordsMax, countsPayloads: true, withHistory }, asStored)
  }

  /** A read for copying or indexing: `bytesMax` counts stored bytes. */
  readMatching(
    filters: FilterSet,
    from: Position,
    bytesMax: number,
    recordsMax = Number.POSITIVE_INFINITY,
    asStored: boolean | 'stable' = true,
  ): Promise<ReadResult> {
    return this.#read(filters, from, { bytesMax, recordsMax, countsPayloads: false }, asStored)
  }

  async #read(filters: FilterSet, from: Position, limits: Limits, asStored: boolean | 'stable'): Promise<ReadResult> {
    for (;;) {
      const { replacement } = this.#log
      if (replacement.inProgress !== undefined) await replacement.inProgress
      const { count } = replacement
      this.#log.requireLocal(from)
      const first = this.#firstFrom(from)
      const { neededFrom } = this.#log
      const { removals } = this.#log.aborted
      const progress = begin(filters, first, limits)
      // Records may move into the store during the read, and their entries may go before they are read.
      const isStale = (): boolean => this.#log.isAbandoned || replacement.count !== count || this.#log.neededFrom !== neededFrom
      while (!progress.full && progress.at < this.#endFor(asStored) && !isStale()) {
        if (progress.at >= this.#log.tail.first) this.#readTail(progress)
        else await this.#readStored(progress, asStored !== false).catch((error: unknown) => rethrowUnless(isStale(), error))
      }
      if (limits.countsPayloads) cutAtPayloadLimit(progress)
      if (asStored !== true) cutAt(progress, Math.max(first, this.#log.stableEnd))
      const aborted =
        asStored !== true && this.#log.aborted.mayOverlap(first) ? await this.#log.aborted.overlapping(first, progress.at) : NONE_ABORTED
      if (this.#log.isAbandoned) return { batches: [], next: from, atEnd: true, from }
      // Retention or eviction may have overtaken the read and left the result incomplete.
      if (this.#firstFrom(from) !== first || isStale() || this.#log.aborted.removals !== removals) continue
      // The replica may have become partial during the read.
      this.#log.requireLocal(from)
      if (!asStored && progress.batches.some(hasPacked)) await this.#unpack(progress, first, aborted)
      const result = {
        batches: withoutDeleted(this.#log, progress.batches),
        next: progress.at,
        atEnd: progress.at >= this.#endFor(asStored),
        ...(asStored === 'stable' && aborted.length > 0 && { aborted }),
        ...this.lossBefore(filters, from, first),
      }
      return this.#log.stored === undefined ? result : withRemovals(this.#log.stored, filters, first, result)
    }
  }

  #endFor(asStored: boolean | 'stable'): Position {
    return asStored === true ? this.#log.tail.end : this.#log.stableEnd
  }

  /** Fetches the committed messages that still exist at these ascending positions. */
  async fetch(positions: readonly Position[]): Promise<RecordBatch[]> {
    for (;;) {
      const { neededFrom } = this.#log
      const { removals } = this.#log.aborted
      const isStale = (): boolean => this.#log.neededFrom !== neededFrom || this.#log.aborted.removals !== removals
      const batches = await this.#log.replacement
        .read(() => this.#fetch(positions))
        .catch((error: unknown) => rethrowUnless(isStale(), error))
      if (batches !== undefined && !isStale()) return withoutDeleted(this.#log, batches)
    }
  }

  /** Drops the cached chunk boundaries after a snapshot or a backfill. */
  clearCache(): void {
    this.#recent.clear()
  }

  async #fetch(positions: readonly Position[]): Promise<RecordBatch[]> {
    this.#log.requireLocal(positions[0] ?? this.#log.tail.end)
    const batches: RecordBatch[] = []
    const set = new Set(positions)
    let done: Position = -1
    for (const position of positions) {
      if (position <= done || position < this.#log.start || position >= this.#log.stableEnd) continue
      const entry = this.#tailEntryAt(position)
      const chunks = entry === undefined ? await this.#chunksHolding(positions, position) : []
      const end = (entry ?? chunks.at(-1))?.end
      if (end === undefined) continue
      const sets = entry !== undefined ? [[entry.batch]] : await this.#setsOf(chunks, new Set(chunks.flatMap(({ topicIds }) => topicIds)))
      const wanted: RecordQuery = { filters: this.#everything, from: position, to: end, positions: set }
      for (const sources of sets) {
        const batch = this.#selection.select(sources, wanted, end)
        if (batch?.hasPacked) batches.push(...(await this.#pickCommitted(batch, wanted, set)))
        else if (batch !== undefined) batches.push(batch)
      }
      done = end - 1
    }
    return batches
  }

  /** The chunk of `from`, and those of the next few chunks that hold any of the ascending `positions`. */
  async #chunksHolding(positions: readonly Position[], from: Position): Promise<readonly Chunk[]> {
    const stored = this.#log.stored?.log
    const first = await stored?.chunkAt(from)
    if (stored === undefined || first === undefined) return []
    const to = Math.min((positions.at(-1) as Position) + 1, this.#log.tail.first, this.#log.stableEnd)
    const holdsAny = ({ base, end }: Chunk): boolean =>
      (positions[partitionPoint(0, positions.length, (at) => (positions[at] as Position) < base)] ?? end) < end
    return [first, ...(await stored.chunks(first.end, to, CHUNKS_FETCHED_MAX - 1)).filter(holdsAny)]
  }

  async #pickCommitted(batch: RecordBatch, { from, to }: RecordQuery, positions: ReadonlySet<Position>): Promise<readonly RecordBatch[]> {
    const end = Math.min(to, this.#log.stableEnd)
    const [committed] = withoutAborted([batch], await this.#log.aborted.overlapping(from, end), end)
    // Retention may have pruned the index during the lookup.
    if (committed === undefined || to <= this.#log.start) return []
    return committed.hasPointers ? [committed] : await this.#unpacker.pick(this.#log.log, committed, positions)
  }

  /** Replaces packed records in the result by their committed messages from `first` on, within the read's limits. */
  async #unpack(progress: Progress, first: Position, aborted: readonly AbortedTransaction[]): Promise<void> {
    if (aborted.length > 0) progress.batches = withoutAborted(progress.batches, aborted, progress.at)
    if (progress.batches.some(hasPointers)) return
    const { batches, next } = await this.#unpacker.page(this.#log.log, progress.batches, first, progress)
    progress.batches = batches
    progress.at = next ?? progress.at
  }

  #tailEntryAt(position: Position): TailEntry | undefined {
    const tail = this.#log.tail
    const entry = position < tail.first ? undefined : tail.entry(tail.locate(position))
    return entry !== undefined && entry.base <= position ? entry : undefined
  }

  /** Reports records removed from the start of the log as lost, but only where a consumer may have needed them. */
  lossBefore(filters: FilterSet, from: Position, first: Position): Pick<ReadResult, 'from' | 'lost'> {
    if (first <= from) return { from: first }
    if (this.#log.stored === undefined) return { from: Math.min(first, Math.max(from, this.#log.tail.evictedEnd)) }
    const to = Math.min(first, Math.max(from, this.#log.missedBefore))
    const { removed, prefix } = this.#log.stored
    const lost = removed.lossBefore(filters, from, to, prefix.ages?.areSpared(filters))
    return lost.records === 0 ? { from } : { from: to, lost }
  }

  /** First position to read when asked for `from`. */
  #firstFrom(from: Position): Position {
    const tail = this.#log.tail
    const kept = this.#log.stored === undefined ? tail.first : this.#log.start
    return Math.min(Math.max(from, kept), tail.end)
  }

  /** Synchronous: the tail does not change meanwhile. */
  #readTail(progress: Progress): void {
    this.#countPlan('tail')
    const { tail } = this.#log
    const wanted: RecordQuery = { filters: progress.filters, from: progress.at, to: Number.POSITIVE_INFINITY }
    const begin = tail.locate(progress.at)
    for (let index = begin; ; index++) {
      const entry = tail.entry(index)
      if (entry === undefined) {
        progress.at = tail.end
        return
      }
      if (progress.full || index - begin >= TAIL_SCANNED_MAX) {
        progress.full = true
        progress.at = Math.max(progress.at, entry.base)
        return
      }
      this.#take(progress, this.#selection.select([entry.batch], wanted, entry.end))
    }
  }

  /** Reads the store up to where the tail begins now: everything before that is stored. */
  async #readStored(progress: Progress, asStored: boolean): Promise<void> {
    const stored = must(this.#log.stored, 'a log in memory has nothing before its tail')
    const to = this.#log.tail.first
    const topics = await stored.dictionary.search.select(progress.filters, progress.at, TOPICS_MAX)
    if (topics === undefined) return await this.#readChunks(progress, to, topicMatcher(stored.dictionary, progress.filters))
    if (topics.length === 0) {
      this.#countPlan('nothing')
      progress.at = to
      return
    }
    const ids = new Set(topics.map(({ id }) => id))
    const wantedIdsOf = ({ topicIds }: Chunk): readonly number[] => topicIds.filter((id) => ids.has(id))
    // A raw read of one topic is a partition fetch. Every chunk matches, so a single scan finds all that are needed.
    if (asStored && progress.filters.exact.size === 1)
      return await this.#readChunks(progress, to, wantedIdsOf, { firstLimit: this.#chunksFor(progress), readsAhead: true })
    let chunk = this.#recent.at(progress.at) ?? (await stored.log.chunkAt(progress.at))
    if (chunk !== undefined && ids.size > DENSE_TOPICS && wantedIdsOf(chunk).length === 0) {
      // Seeking costs a scan per topic, so a short gap is crossed with one scan of the chunks.
      const ahead = await stored.pages.chunks(chunk.end, to, gapChunksMax(ids.size, chunk))
      chunk = ahead.find((next) => wantedIdsOf(next).length > 0) ?? ahead.at(-1) ?? chunk
      progress.at = Math.max(progress.at, chunk.base)
    }
    if (chunk !== undefined) this.#recent.add(chunk)
    if (chunk !== undefined && ids.size > SINGLE_TOPICS && isDense(wantedIdsOf(chunk).length, chunk))
      return await this.#readChunks(progress, to, wantedIdsOf, { whileDense: true, readsAhead: true })
    const before = { ...progress, batches: [...progress.batches] }
    await this.#readTopics(progress, stored.records.ofTopics(topics, chunk?.base ?? progress.at, to), to).catch((error: unknown) => {
      if (!isCorruptTable(error)) throw error
      // The chunks tell which runs exist, so only a reader of a run in the corrupt block has to wait.
      return this.#readChunks(Object.assign(progress, before), to, wantedIdsOf)
    })
  }

  async #readTopics(progress: Progress, reader: TopicReader, to: Position): Promise<void> {
    this.#countPlan('topics')
    const wanted: RecordQuery = { filters: progress.filters, from: progress.at, to }
    for (;;) {
      const sources = await reader.next(bytesLeft(progress))
      const base = sources[0]?.basePosition
      if (base === undefined) break
      // The index has led past a gap to a dense chunk, so plan again there. Only once, because each return costs a scan per topic.
      const plansAgain = !progress.hasSought && base > progress.at && sources.length > DENSE_TOPICS
      progress.hasSought = true
      if (progress.full || plansAgain) {
        progress.at = Math.max(progress.at, base)
        return
      }
      this.#take(progress, this.#selection.select(sources, wanted, undefined))
    }
    progress.at = to
  }

  /** Adds two chunks, because the reader may be at the end of the first and later ones may be smaller. */
  #chunksFor({ at, bytesMax }: Progress): number {
    const chunkBytes = this.#recent.at(at)?.bytes ?? 0
    return Math.min(CHUNKS_FIRST_OF_PARTITION, Math.ceil(bytesMax / chunkBytes) + 2)
  }

  /** Scans the chunks and reads those with a matching topic. `whileDense` stops after a page in which most chunks do not match. */
  async #readChunks(
    progress: Progress,
    to: Position,
    wantedIdsOf: TopicMatcher,
    { whileDense = false, firstLimit = CHUNKS_FIRST, readsAhead = false } = {},
  ): Promise<void> {
    const stored = must(this.#log.stored, 'a log in memory has no chunks')
    this.#countPlan('chunks')
    const wanted: RecordQuery = { filters: progress.filters, from: progress.at, to }
    let from = this.#recent.at(progress.at)?.base ?? (await stored.log.chunkBaseAt(progress.at))
    let topicsScanned = 0
    for (let scanned = 0, limit = firstLimit; ; limit = Math.min(2 * limit, CHUNKS_SCANNED_MAX - scanned)) {
      const chunks = await (readsAhead ? stored.pages : stored.log).chunks(from, to, limit)
      let wantedChunks = 0
      for (let at = 0; at < chunks.length; ) {
        const group: Chunk[] = []
        const topicIds = new Set<number>()
        let { bytes, records } = progress
        while (at < chunks.length && group.length < CHUNKS_FETCHED_MAX && bytes < progress.bytesMax && records < progress.recordsMax) {
          if (topicsScanned >= CHUNK_TOPICS_SCANNED_MAX) break
          const chunk = chunks[at++] as Chunk
          const wantedIds = await wantedIdsOf(chunk)
          for (const id of wantedIds) topicIds.add(id)
          if (wantedIds.length > 0) wantedChunks++
          group.push(chunk)
          topicsScanned += chunk.topicIds.length
          bytes += (chunk.bytes * wantedIds.length) / chunk.topicIds.length
          records += ((chunk.end - chunk.base) * wantedIds.length) / chunk.topicIds.length
        }
        this.#takeChunks(progress, wanted, group, await this.#setsOf(group, topicIds))
        if (!progress.full && topicsScanned >= CHUNK_TOPICS_SCANNED_MAX) progress.full = progress.at < to
        if (progress.full) {
          this.#cacheResumePoint(chunks, progress.at)
          return
        }
      }
      if (whileDense && 2 * wantedChunks < chunks.length) return
      scanned += chunks.length
      if (chunks.length < limit) break
      if (scanned >= CHUNKS_SCANNED_MAX) {
        progress.full = progress.at < to
        return
      }
      from = (chunks.at(-1) as Chunk).end
    }
    progress.at = to
  }

  /** Caches the chunks on both sides of `position`: a reader that cannot use the whole result resumes earlier. */
  #cacheResumePoint(chunks: readonly Chunk[], position: Position): void {
    for (const chunk of chunks) {
      if (chunk.base > position) return
      if (chunk.end >= position) this.#recent.add(chunk)
    }
  }

  /** Adds the fetched records to the result, chunk by chunk, until a limit is reached. */
  #takeChunks(progress: Progress, wanted: RecordQuery, group: readonly Chunk[], sets: readonly RecordSet[]): void {
    let at = 0
    for (const chunk of group) {
      if (progress.full) return
      for (let set = sets[at]; set !== undefined && (set[0]?.basePosition ?? 0) < chunk.end; set = sets[++at])
        this.#take(progress, this.#selection.select(set, wanted, chunk.end))
      progress.at = Math.min(wanted.to, Math.max(progress.at, chunk.end))
    }
  }

  #setsOf(chunks: readonly Chunk[], topicIds: ReadonlySet<number>): Promise<readonly RecordSet[]> {
    return must(this.#log.stored, 'a log in memory has no chunks').records.ofChunks(chunks, topicIds)
  }

  #countPlan(plan: ReadPlan): void {
    this.#plans[plan].add(1)
    this.#planCounts[plan]++
  }

  #take(progress: Progress, batch: RecordBatch | undefined): void {
    if (batch === undefined) return
    progress.batches.push(batch)
    progress.bytes += progress.countsPayloads ? payloadBytesOf(batch) : batch.bytes.length
    progress.records += batch.recordCount
    if (progress.bytes >= progress.bytesMax || progress.records >= progress.recordsMax) progress.full = true
  }
}

/** Selects the matching topics of a chunk. */
type TopicMatcher = (chunk: Chunk) => readonly number[] | Promise<readonly number[]>

/** For filters with too many topics to list. It looks up each topic once. */
function topicMatcher(dictionary: TopicDictionary, filters: FilterSet): TopicMatcher {
  const isWanted = new Map<number, boolean>()
  return async ({ topicIds }) => {
    if (filters.all) return topicIds
    const unseen = topicIds.filter((id) => !isWanted.has(id))
    if (unseen.length > 0) for (const [id, name] of await dictionary.namesOf(unseen)) isWanted.set(id, filters.matches(name))
    return topicIds.filter((id) => isWanted.get(id))
  }
}

/** A read that is stale is repeated, so its errors mean nothing. */
function rethrowUnless(isStale: boolean, error: unknown): undefined {
  if (!isStale) throw error
}

const hasPacked = (batch: RecordBatch): boolean => batch.hasPacked

const NONE_ABORTED: readonly AbortedTransaction[] = []

function cutAt(progress: Progress, end: Position): void {
  if (progress.at <= end) return
  progress.batches = withoutAborted(progress.batches, NONE_ABORTED, end)
  progress.at = end
}

/** A read stops only between chunks, and one chunk of pointers can stand for gigabytes. */
function cutAtPayloadLimit(progress: Progress): void {
  const bytesMax = Math.max(progress.bytesMax, POINTER_PAGE_BYTES_MIN)
  if (progress.bytes > bytesMax && progress.batches.some(hasPointers))
    cutAt(progress, positionAfter(progress.batches, bytesMax) ?? progress.at)
}

function begin(filters: FilterSet, from: Position, { bytesMax, recordsMax, countsPayloads, withHistory }: Limits): Progress {
  return {
    filters,
    countsPayloads,
    withHistory,
    bytesMax: Math.max(bytesMax, 1),
    recordsMax: Math.max(recordsMax, 1),
    batches: [],
    bytes: 0,
    records: 0,
    at: from,
    full: false,
    hasSought: false,
  }
}

/** Estimates the bytes that the read can still take, from its average record size so far. */
function bytesLeft({ bytes, bytesMax, records, recordsMax }: Progress): number {
  const left = bytesMax - bytes
  return records === 0 || recordsMax === Number.POSITIVE_INFINITY ? left : Math.min(left, ((recordsMax - records) * bytes) / records)
}

/** Whether enough of a chunk's topics match that its neighbours probably match too. */
const isDense = (matching: number, { topicIds }: Chunk): boolean => matching > DENSE_TOPICS || 2 * matching >= topicIds.length

/** The chunks like this one that can be scanned for the cost of seeking in `topics` indexes. */
const gapChunksMax = (topics: number, { topicIds }: Chunk): number =>
  Math.min(CHUNKS_SCANNED_MAX, 4 * topics, Math.ceil((topics * TOPIC_IDS_PER_SEEK) / topicIds.length))

/** Roughly the number of concurrent readers of a log. */
const CHUNKS_MAX = 16

/** A cached chunk's topics and size may be stale. Its boundaries change only with a snapshot or a backfill, which clears the cache. */
class RecentChunks {
  #chunks: Chunk[] = []
  #next = 0

  add(chunk: Chunk): void {
    if (this.at(chunk.base) !== undefined) return
    this.#chunks[this.#next] = chunk
    this.#next = (this.#next + 1) % CHUNKS_MAX
  }

  clear(): void {
    this.#chunks = []
    this.#next = 0
  }

  at(position: Position): Chunk | undefined {
    for (const chunk of this.#chunks) if (chunk.base <= position && position < chunk.end) return chunk
    return undefined
  }
}

/** Hides what the next retention round removes: most replicas have the records of deleted topics until then. */
export function withoutDeleted(log: ReadableLog, batches: RecordBatch[]): RecordBatch[] {
  if (log.pendingDeletions.size === 0) return batches
  return batches.flatMap((batch) => {
    const keptFrom = batch.topics.map((topic) => Math.min(log.pendingDeletions.get(topic) ?? 0, log.retained.neededFrom))
    return filterBatch(batch, ({ topic, position }) => position >= (keptFrom[topic] ?? 0)) ?? []
  })
}
