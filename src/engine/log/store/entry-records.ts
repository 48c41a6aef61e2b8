// SPDX-License-Identifier: Apache-2.0
// Reads the records of a segment log, where the Raft log is the data log and the store holds only references. A topic that fills much
// of a chunk is read by whole entries, a sparse one by byte ranges (pieces).

import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { PieceRuns, type TopicPart } from '../read/piece-runs.ts'
import type { Topic } from '../topic/topic.ts'
import type { TopicDictionary } from '../topic/topic-dictionary.ts'
import type { EntryBatches } from './entry-batches.ts'
import { type Chunk, corruptLog } from './key-layout.ts'
import type { Reference } from './reference.ts'
import type { StoredLog } from './stored-log.ts'
import type { RecordSet, StoredRecords, TopicReader } from './stored-records.ts'

/** The initial read-ahead over all topics (at least one reference each), and the largest later page of one topic. */
const FIRST_COUNT = 4
const PAGE_COUNT_MAX = 64
/** The maximum number of chunks fetched together. */
const CHUNKS_MAX = 64
/** A chunk is read by pieces when at most this fraction of its topics is wanted. */
const SPARSE_FRACTION = 1 / 8

/** An entry to read in full. Only listed topics are visible, because the others may have been removed. */
interface WholeEntry {
  readonly index: number
  readonly isListed: (topic: string) => boolean
}

export class EntryRecords implements StoredRecords {
  readonly #log: StoredLog
  readonly #dictionary: TopicDictionary
  readonly #entries: EntryReads
  readonly #pieces: PieceRuns

  /** Entries before `neededFrom` may be gone. */
  constructor(log: StoredLog, dictionary: TopicDictionary, batches: EntryBatches, neededFrom: () => number) {
    this.#log = log
    this.#dictionary = dictionary
    this.#entries = new EntryReads(log, batches, neededFrom)
    this.#pieces = new PieceRuns(log, batches, neededFrom)
  }

  ofTopics(topics: readonly Topic[], from: Position, to: Position): TopicReader {
    return new TopicEntries(this.#log, this.#entries, this.#pieces, topics, from, to)
  }

  async ofChunks(chunks: readonly Chunk[], topicIds: ReadonlySet<number>): Promise<readonly RecordSet[]> {
    const parts = await this.#sparseParts(chunks, topicIds)
    const wholes: WholeEntry[] = []
    for (const chunk of chunks) {
      const { extent, topicIds: ids, base } = chunk
      if (extent === undefined || parts.has(base) || !ids.some((id) => topicIds.has(id))) continue
      const isListed = extent.isTrimmed ? await this.#listedIn(chunk) : everything
      for (let at = 0; at < extent.count; at++) wholes.push({ index: extent.first + at, isListed })
    }
    const sets = wholes.length === 0 ? [] : [...(await this.#entries.read(wholes, Number.POSITIVE_INFINITY)).sets]
    if (parts.size === 0) return sets
    for (const { runs } of await this.#pieces.read([...parts.values()].flat())) sets.push(runs)
    return sets.sort((a, b) => (a[0]?.basePosition ?? 0) - (b[0]?.basePosition ?? 0))
  }

  /** By chunk base, the parts of the chunks that can be read by pieces: few topics are wanted, and all have piece references. */
  async #sparseParts(chunks: readonly Chunk[], topicIds: ReadonlySet<number>): Promise<ReadonlyMap<Position, readonly TopicPart[]>> {
    const sparse: { readonly chunk: Chunk; readonly wanted: readonly TopicPart['topic'][] }[] = []
    for (const chunk of chunks) {
      const { topicIds: ids, extent } = chunk
      const wantedIds = ids.filter((id) => topicIds.has(id))
      // A chunk without entries has its records inline in the references.
      if (wantedIds.length === 0 || (wantedIds.length > ids.length * SPARSE_FRACTION && extent?.count !== 0)) continue
      sparse.push({ chunk, wanted: Array.from(await this.#dictionary.namesOf(wantedIds), ([id, name]) => ({ id, name })) })
    }
    const parts = new Map<Position, readonly TopicPart[]>()
    if (sparse.length === 0) return parts
    // One lookup for all chunks, because each is a round trip to the thread pool.
    const references = await this.#log.referencesAt(
      sparse.flatMap(({ chunk: { base }, wanted }) => wanted.map(({ id }) => ({ topicId: id, base }))),
    )
    let next = 0
    for (const { chunk, wanted } of sparse) {
      const found = wanted.flatMap((topic) => {
        const reference = references[next++]
        return reference?.pieces === undefined ? [] : { topic, reference }
      })
      // The chunk may have lost topics since it was read.
      if (found.length === wanted.length || chunk.extent?.count === 0) parts.set(chunk.base, found)
    }
    return parts
  }

  async #listedIn({ topicIds }: Chunk): Promise<(topic: string) => boolean> {
    const names = new Set((await this.#dictionary.namesOf(topicIds)).values())
    return (topic) => names.has(topic)
  }
}

const everything = (): boolean => true

/** Reads whole entries and filters out removed records. */
class EntryReads {
  readonly #log: StoredLog
  readonly #batches: EntryBatches
  readonly #neededFrom: () => number
  readonly #listed = new ListedRecords()

  constructor(log: StoredLog, batches: EntryBatches, neededFrom: () => number) {
    this.#log = log
    this.#batches = batches
    this.#neededFrom = neededFrom
  }

  /** Reads at least one entry, and up to about `bytesMax`. Each entry with records yields a set; `count` is the number of entries read. */
  async read(entries: readonly WholeEntry[], bytesMax: number): Promise<{ readonly sets: readonly RecordSet[]; readonly count: number }> {
    const contents = await this.#batches.read(
      entries.map(({ index }) => index),
      bytesMax,
    )
    const sets: RecordSet[] = []
    contents.forEach((content, at) => {
      const { index, isListed } = entries[at] as WholeEntry
      if (content === 'gone' && index >= this.#neededFrom()) throw corruptLog(`log ${this.#log.log}: entry ${index} is missing`)
      if (!(content instanceof RecordBatch)) return
      const batch = isListed === everything ? content : this.#listed.of(content, isListed)
      if (batch !== undefined) sets.push([batch])
    })
    return { sets, count: contents.length }
  }
}

/** References of one topic. */
interface Lane {
  readonly topic: Topic
  references: readonly Reference[]
  at: number
  /** The store has no further references of the topic. */
  last: boolean
}

/** The records of several topics, in order. Reads some references of each topic ahead. */
class TopicEntries implements TopicReader {
  readonly #log: StoredLog
  readonly #entries: EntryReads
  readonly #pieces: PieceRuns
  readonly #topics: readonly Topic[]
  readonly #from: Position
  readonly #to: Position
  #lanes: Lane[] | undefined
  /** The next read uses either `#wholes` or `#parts`, never both. */
  #wholes: WholeEntry[] = []
  #parts: TopicPart[] = []
  #ready: readonly RecordSet[] = []
  #readyAt = 0
  /** Starts small, so that reading one message costs one chunk. */
  #chunksMax = 1

  constructor(log: StoredLog, entries: EntryReads, pieces: PieceRuns, topics: readonly Topic[], from: Position, to: Position) {
    this.#log = log
    this.#entries = entries
    this.#pieces = pieces
    this.#topics = topics
    this.#from = from
    this.#to = to
  }

  async next(bytesLeft: number): Promise<RecordSet> {
    while (this.#readyAt === this.#ready.length) {
      if (this.#wholes.length === 0) await this.#planRead(bytesLeft)
      this.#readyAt = 0
      if (this.#parts.length > 0) {
        this.#ready = (await this.#pieces.read(this.#parts)).map(({ runs }) => runs)
        this.#parts = []
      } else if (this.#wholes.length > 0) {
        const { sets, count } = await this.#entries.read(this.#wholes, Math.max(1, bytesLeft))
        this.#ready = sets
        this.#wholes = this.#wholes.slice(count)
      } else return []
    }
    return this.#ready[this.#readyAt++] as RecordSet
  }

  /** Plans the next read: about `bytesLeft` of consecutive chunks that are read the same way. Plans nothing at the end. */
  async #planRead(bytesLeft: number): Promise<void> {
    this.#lanes ??= await this.#open()
    let bytes = 0
    for (let chunks = 0; this.#isUnplanned || (chunks < this.#chunksMax && bytes < bytesLeft); chunks++) {
      const listed = await this.#nextParts(this.#lanes)
      if (listed.length === 0) break
      const parts = listed.some(isInline) && !listed.every(isInline) ? await this.#reread(listed) : listed
      if (parts.every(({ reference }) => reference.pieces !== undefined)) {
        if (this.#wholes.length > 0) break
        this.#parts.push(...parts)
      } else {
        if (this.#parts.length > 0) break
        this.#wholes.push(...wholeEntriesOf(parts))
      }
      for (const { reference } of parts) bytes += reference.recordBytes
      for (const lane of this.#lanes) if (baseOf(lane) === listed[0]?.reference.base) lane.at++
    }
    this.#chunksMax = Math.min(CHUNKS_MAX, this.#chunksMax * 4)
  }

  get #isUnplanned(): boolean {
    return this.#parts.length === 0 && this.#wholes.length === 0
  }

  /** For a chunk that was relocated after some of its references were read ahead. */
  async #reread(parts: readonly TopicPart[]): Promise<readonly TopicPart[]> {
    const references = await this.#log.referencesAt(parts.map(({ topic, reference: { base } }) => ({ topicId: topic.id, base })))
    return references.flatMap((reference, at) => (reference === undefined ? [] : { topic: (parts[at] as TopicPart).topic, reference }))
  }

  /** The wanted parts of the next chunk. */
  async #nextParts(lanes: readonly Lane[]): Promise<readonly TopicPart[]> {
    const empty = lanes.filter((lane) => lane.at === lane.references.length && !lane.last)
    if (empty.length > 0) await Promise.all(empty.map((lane) => this.#refill(lane)))
    let base = Number.POSITIVE_INFINITY
    for (const lane of lanes) base = Math.min(base, baseOf(lane))
    const parts: TopicPart[] = []
    if (base === Number.POSITIVE_INFINITY) return parts
    for (const lane of lanes) if (baseOf(lane) === base) parts.push({ topic: lane.topic, reference: lane.references[lane.at] as Reference })
    return parts
  }

  #open(): Promise<Lane[]> {
    const count = Math.max(1, Math.floor(FIRST_COUNT / this.#topics.length))
    return Promise.all(
      this.#topics.map(async (topic) => {
        const references = await this.#log.references(topic.id, this.#from, this.#to, count)
        return { topic, references, at: 0, last: references.length < count }
      }),
    )
  }

  async #refill(lane: Lane): Promise<void> {
    const count = Math.min(PAGE_COUNT_MAX, lane.references.length * 4)
    const after = (lane.references.at(-1)?.base ?? this.#from) + 1
    lane.references = await this.#log.references(lane.topic.id, after, this.#to, count)
    lane.at = 0
    lane.last = lane.references.length < count
  }
}

const isInline = ({ reference }: TopicPart): boolean => reference.inline !== undefined

const baseOf = (lane: Lane): Position => lane.references[lane.at]?.base ?? Number.POSITIVE_INFINITY

/** The entries that have any of the parts of one chunk, each once and in order. */
function wholeEntriesOf(parts: readonly TopicPart[]): readonly WholeEntry[] {
  const indexes = new Set(parts.flatMap(({ reference }) => reference.entries))
  const names = new Set(parts.map(({ topic }) => topic.name))
  const isListed = (topic: string): boolean => names.has(topic)
  return [...indexes].sort((a, b) => a - b).map((index) => ({ index, isListed }))
}

/** Filters removed records out of a segment log's entries. Their bytes remain until the file is deleted, but must not be served. */
class ListedRecords {
  readonly #builder = new RecordBatchBuilder()
  readonly #cursor = new RecordCursor()

  /** The records whose topic is listed, at their positions: the batch itself when all are, undefined when none is. */
  of(batch: RecordBatch, isListed: (topic: string) => boolean): RecordBatch | undefined {
    const { topics } = batch
    let listed = 0
    for (const topic of topics) if (isListed(topic)) listed++
    if (listed === topics.length) return batch
    if (listed === 0) return undefined
    const cursor = this.#cursor
    const builder = this.#builder
    cursor.reset(batch)
    while (cursor.next()) {
      const topic = must(topics[cursor.topic], 'a record has a topic of its batch')
      if (isListed(topic)) builder.copy(batch, cursor, builder.topic(topic), batch.basePosition)
    }
    if (builder.recordCount === 0) return undefined
    const left = builder.build()
    left.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
    return left
  }
}
