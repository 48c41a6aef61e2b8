// SPDX-License-Identifier: Apache-2.0
// Reads and validates a log's state, topics, table rows, chunks and runs from the key-value store.

import { keyAfter } from '#base/binary/bytes'
import { crc32c } from '#base/binary/crc32c'
import { scanPages } from '#base/collection/kv-pages'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Kv, KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordBatch } from '#contract/record/record-batch'
import type { ReplicatedTable } from '../state/replicated-table.ts'
import { type Chunk, decodeChunk, decodeState, LogKeys, recordKeyPositionOf, type StoredState } from './key-layout.ts'
import { decodeReference, type Reference } from './reference.ts'
import { TopicRows } from './topic-rows.ts'

const PAGE_COUNT = 1000

/** Identifies a run by its topic and the base position of its chunk. */
export interface RunLocation {
  readonly topicId: number
  readonly base: Position
}

/** What a log loads at startup, besides its tables and topics. */
export interface StoredLogState {
  readonly state: StoredState
  /** A lower bound on the last append time; 0 for an empty log. */
  readonly lastAppendTimeMs: number
}

export class StoredLog {
  readonly log: LogId
  readonly keys: LogKeys
  readonly topics: TopicRows
  readonly hasExtents: boolean
  readonly #kv: Kv

  /** `hasExtents` is true for a segment log, whose chunks point into the Raft log. */
  constructor(log: LogId, kv: Kv, hasExtents: boolean) {
    this.log = log
    this.hasExtents = hasExtents
    this.keys = new LogKeys(log)
    this.topics = new TopicRows(kv, this.keys)
    this.#kv = kv
  }

  /** Undefined for a log that has never been written. */
  async state(): Promise<StoredState | undefined> {
    const bytes = await this.#kv.get(this.keys.state)
    return bytes && decodeState(bytes)
  }

  /** Undefined for a log that has never been written. */
  async load(): Promise<StoredLogState | undefined> {
    const state = await this.state()
    if (state === undefined) return undefined
    const last = state.start < state.end ? await this.chunkUpTo(state.end) : undefined
    return { state, lastAppendTimeMs: last?.appendTimeMs ?? 0 }
  }

  async rowsOf<Row>(table: ReplicatedTable<Row>): Promise<readonly Row[]> {
    const rows: Row[] = []
    for await (const page of scanPages(this.#kv, table.range)) for (const pair of page) rows.push(table.decodeRow(pair))
    return rows
  }

  /** Reads rows that a table does not keep in memory. */
  scan(range: KvRange): Promise<readonly KvPair[]> {
    return this.#kv.scan(range)
  }

  values(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#kv.getMany(keys)
  }

  /** Up to `limit` ascending candidate positions for a record key in [from, to). May include removed records and hash collisions. */
  async positionsOfKey(topicId: number, recordKey: Buffer, from: Position, to: Position, limit: number): Promise<readonly Position[]> {
    if (from >= to) return []
    const hash = crc32c(recordKey)
    const range = { gte: this.keys.recordKey(topicId, hash, from), lt: this.keys.recordKey(topicId, hash, to) }
    return (await this.#kv.scan({ ...range, limit })).map(({ key }) => recordKeyPositionOf(key))
  }

  /** Scans `limit` entries of the record key index after `after`. `old` are those before `start`; `last` is undefined at the end. */
  async recordKeysBefore(
    start: Position,
    after: Buffer | undefined,
    limit: number,
  ): Promise<{ readonly old: readonly Buffer[]; readonly last: Buffer | undefined }> {
    const { gte, lt } = this.keys.recordKeys
    const pairs = await this.#kv.scan({ gte: after === undefined ? gte : keyAfter(after), lt, limit })
    const old = pairs.map(({ key }) => key).filter((key) => recordKeyPositionOf(key) < start)
    return { old, last: pairs.length < limit ? undefined : pairs.at(-1)?.key }
  }

  /** Base of the chunk that holds `position`, or `position` itself when none does. */
  async chunkBaseAt(position: Position): Promise<Position> {
    const chunk = await this.chunkAt(position)
    return chunk?.base ?? position
  }

  async chunkAt(position: Position): Promise<Chunk | undefined> {
    const chunk = await this.chunkUpTo(position)
    return chunk !== undefined && chunk.end > position ? chunk : undefined
  }

  /** The last chunk that begins at or before `position`. Without one, the store steps over the tombstones of all removed chunks. */
  async chunkUpTo(position: Position): Promise<Chunk | undefined> {
    const [pair] = await this.#kv.scan({ ...this.keys.chunks(0, position + 1), reverse: true, limit: 1 })
    return pair === undefined ? undefined : decodeChunk(pair.key, pair.value, this.hasExtents)
  }

  /** Whether the chunk of this base has records of the topic, as of now. */
  async lists(base: Position, topicId: number): Promise<boolean> {
    const chunk = await this.chunkAt(base)
    return chunk?.base === base && chunk.topicIds.includes(topicId)
  }

  /** Chunks whose base is in [from, to), at most `limit`. */
  async chunks(from: Position, to: Position, limit: number): Promise<Chunk[]> {
    if (from >= to) return []
    const pairs = await this.#kv.scan({ ...this.keys.chunks(from, to), limit })
    return pairs.map((pair) => decodeChunk(pair.key, pair.value, this.hasExtents))
  }

  /** All chunks that end after `position`, which must be near the end of the log. */
  async chunksFrom(position: Position): Promise<Chunk[]> {
    const chunks: Chunk[] = []
    for await (const page of scanPages(this.#kv, this.keys.chunks(await this.chunkBaseAt(position))))
      for (const { key, value } of page) chunks.push(decodeChunk(key, value, this.hasExtents))
    return chunks
  }

  /** The first Raft entry that holds a record at or after `position`, if any. Segment logs only. */
  async firstEntryFrom(position: Position): Promise<number | undefined> {
    return (await this.firstChunkInRaftLog(position))?.extent?.first
  }

  /** The first chunk from `position` on whose records are in the Raft log, if any. Segment logs only. */
  async firstChunkInRaftLog(position: Position): Promise<Chunk | undefined> {
    // Usually the very first chunk qualifies.
    for (let from = position, limit = 1; ; limit = PAGE_COUNT) {
      const chunks = await this.chunks(from, Number.MAX_SAFE_INTEGER, limit)
      const found = chunks.find(({ extent }) => extent !== undefined && extent.count > 0)
      if (found !== undefined || chunks.length < limit) return found
      from = (chunks.at(-1) as Chunk).end
    }
  }

  /** Runs of a topic whose base is in [from, to), at most `limit`. */
  async runs(topicId: number, from: Position, to: Position, limit: number): Promise<RecordBatch[]> {
    if (from >= to) return []
    const pairs = await this.#kv.scan({ ...this.keys.runs(topicId, from, to), limit })
    return pairs.map((pair) => RecordBatch.parse(pair.value))
  }

  /** Whether a topic has a run whose base is before `to`. An unreadable one counts. */
  async hasRuns(topicId: number, to: Position): Promise<boolean> {
    try {
      return (await this.#kv.scan({ ...this.keys.runs(topicId, 0, to), limit: 1 })).length > 0
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.dataDamaged)) return true
      throw error
    }
  }

  /** The topic's last run that begins at or before `position`. */
  async runUpTo(topicId: number, position: Position): Promise<RecordBatch | undefined> {
    const [pair] = await this.#kv.scan({ ...this.keys.runs(topicId, 0, position + 1), reverse: true, limit: 1 })
    return pair && RecordBatch.parse(pair.value)
  }

  /** Up to `limit` references of a topic, in chunks whose base is in [from, to). Segment logs only. */
  async references(topicId: number, from: Position, to: Position, limit: number): Promise<Reference[]> {
    if (from >= to) return []
    const pairs = await this.#kv.scan({ ...this.keys.runs(topicId, from, to), limit })
    return pairs.map(({ key, value }) => decodeReference(key, value))
  }

  /** The references at these locations; undefined for a removed one. Segment logs only. */
  async referencesAt(locations: readonly RunLocation[]): Promise<(Reference | undefined)[]> {
    const keys = locations.map(({ topicId, base }) => this.keys.run(topicId, base))
    const values = await this.#kv.getMany(keys)
    return values.map((value, at) => (value === undefined ? undefined : decodeReference(keys[at] as Buffer, value)))
  }

  /** The runs at these locations; undefined for a removed one. */
  async runsAt(locations: readonly RunLocation[]): Promise<(RecordBatch | undefined)[]> {
    const values = await this.#kv.getMany(locations.map(({ topicId, base }) => this.keys.run(topicId, base)))
    return values.map((value) => (value === undefined ? undefined : RecordBatch.parse(value)))
  }
}
