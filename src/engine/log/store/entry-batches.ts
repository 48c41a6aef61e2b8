// SPDX-License-Identifier: Apache-2.0
// Reads record batches back from the Raft log by entry index. Adjacent entries share one read. Recent batches are cached, because
// sessions that catch up on the same log often read the same entries.
import { must } from '#base/assert'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { RecordBatch } from '#contract/record/record-batch'
import type { Entry, EntryPiece } from '#raft'
import { batchBytesOf } from '../append/append-number.ts'
import { isBatch } from '../state/control-record.ts'
import type { CachedEntries, EntryCache } from './entry-cache.ts'

/** Committed entries of one log, each verified against the checksum with which it was written. */
export interface EntryReader {
  /** Whether the entries are in the write-ahead log, which cannot keep them for readers. Once false, it stays false. */
  isProvisional?(): boolean
  /** Entries [from, to), at least one and then at most `bytesMax` of data. Rejects with offsetOutOfRange when retention has removed them, and with dataDamaged. */
  read(from: number, to: number, bytesMax: number): Promise<readonly Entry[]>
  /** Reads byte ranges of entries, in ascending order and without verification. Also rejects with offsetOutOfRange. */
  readPieces(pieces: readonly EntryPiece[]): Promise<readonly Buffer[]>
}

const READ_BYTES_MAX = 1024 * 1024
/** The maximum number of concurrent disk reads. */
const READS_MAX = 16

/** 'gone': retention removed the entry, or an adjacent one in the same read. 'other': the entry holds no records. */
export type EntryContent = RecordBatch | 'gone' | 'other'

/** Consecutive entries [from, to). */
interface EntryRange {
  readonly from: number
  to: number
}

export class EntryBatches {
  #reader: EntryReader | undefined
  readonly #cache: EntryCache
  readonly #cached: CachedEntries = new Map()
  /** Cache statistics, in entries. */
  hits = 0
  misses = 0

  constructor(cache: EntryCache) {
    this.#cache = cache
  }

  connect(reader: EntryReader): void {
    this.#reader = reader
  }

  /** See `EntryReader.isProvisional`. */
  get isProvisional(): boolean {
    return this.#reader?.isProvisional?.() === true
  }

  /** Reads the entries at ascending indexes: always the first, then up to about `bytesMax`. */
  async read(indexes: readonly number[], bytesMax: number): Promise<readonly EntryContent[]> {
    const contents: EntryContent[] = []
    let bytes = 0
    while (contents.length < indexes.length && (contents.length === 0 || bytes < bytesMax)) {
      const found = await this.#readSome(indexes, contents.length, bytesMax - bytes)
      for (let at = contents.length; at < indexes.length; at++) {
        const content = found.get(indexes[at] as number)
        if (content === undefined) break
        contents.push(content)
        if (content instanceof RecordBatch) bytes += content.bytes.length
      }
    }
    return contents
  }

  /** Reads entries [from, to) from disk, bypassing the cache. Rejects with dataDamaged. */
  async verify(from: number, to: number): Promise<void> {
    for (let at = from; at < to; ) {
      const entries = await this.#entries(at, to, READ_BYTES_MAX)
      if (entries === undefined) return
      for (const { kind, data } of entries) if (kind === 'normal' && isBatch(data)) RecordBatch.parse(batchBytesOf(data))
      at += Math.max(1, entries.length)
    }
  }

  /** One round of parallel reads from `indexes[at]` on. The result always includes that first entry. */
  async #readSome(indexes: readonly number[], at: number, bytesMax: number): Promise<Map<number, EntryContent>> {
    const found = new Map<number, EntryContent>()
    const ranges: EntryRange[] = []
    for (let next = at; next < indexes.length; next++) {
      const index = indexes[next] as number
      const cached = this.#cached.get(index)?.batch
      const range = ranges.at(-1)
      if (cached !== undefined) {
        found.set(index, cached)
        this.hits++
      } else if (range?.to === index) range.to++
      else if (ranges.length < READS_MAX) ranges.push({ from: index, to: index + 1 })
      else break
    }
    const eachMax = Math.min(READ_BYTES_MAX, Math.max(1, Math.floor(bytesMax / Math.max(1, ranges.length))))
    await Promise.all(ranges.map((range) => this.#readRange(range, eachMax, found)))
    return found
  }

  async #readRange({ from, to }: EntryRange, bytesMax: number, found: Map<number, EntryContent>): Promise<void> {
    const entries = await this.#entries(from, to, bytesMax)
    this.misses += entries?.length ?? 0
    if (entries === undefined) for (let index = from; index < to; index++) found.set(index, 'gone')
    else
      for (const { index, term, kind, data } of entries) {
        const batch = kind === 'normal' && isBatch(data) ? RecordBatch.parseVerified(batchBytesOf(data)) : undefined
        // A batch stamped with another term than its entry is void (stripe-machine.ts).
        if (batch?.term !== term) {
          found.set(index, 'other')
          continue
        }
        found.set(index, batch)
        this.#cache.add(this.#cached, index, batch)
      }
  }

  /** Reads ascending, unverified byte ranges; undefined when retention has removed any of the entries. Rejects with dataDamaged. */
  readPieces(pieces: readonly EntryPiece[]): Promise<readonly Buffer[] | undefined> {
    return unlessGone(this.#connected.readPieces(pieces))
  }

  /** Undefined when retention has removed any of the entries. */
  #entries(from: number, to: number, bytesMax: number): Promise<readonly Entry[] | undefined> {
    return unlessGone(this.#connected.read(from, to, bytesMax))
  }

  get #connected(): EntryReader {
    return must(this.#reader, 'a log of type segment is connected to its entries')
  }
}

async function unlessGone<T>(reading: Promise<T>): Promise<T | undefined> {
  try {
    return await reading
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.offsetOutOfRange)) return undefined
    throw error
  }
}
