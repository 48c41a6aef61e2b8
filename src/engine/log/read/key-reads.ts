// SPDX-License-Identifier: Apache-2.0
// Reads the records of one topic that have a given key, using the key index for stored records and a scan for the tail.
import type { KeyReadRequest, Position, ReadResult } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { type CatchUpReader, type ReadableLog, withoutDeleted } from './catch-up-reader.ts'
import { FilterSet } from './filter-set.ts'
import { payloadBytesOf } from './payloads.ts'
import { type RecordQuery, RecordSelection } from './record-selection.ts'

/** Index entries fetched per read. */
const POSITIONS_MAX = 64

/** The state of one read. */
interface Progress {
  readonly filters: FilterSet
  readonly key: Buffer
  readonly batches: RecordBatch[]
  bytes: number
  /** The next position to scan. */
  at: Position
}

export class KeyReads {
  readonly #log: ReadableLog
  readonly #catchUp: CatchUpReader
  readonly #selection = new RecordSelection()

  constructor(log: ReadableLog, catchUp: CatchUpReader) {
    this.#log = log
    this.#catchUp = catchUp
  }

  /** `isIndexed` is false for a log of packed records, which has no key index and is scanned. Rejects with dataDamaged. */
  async read(request: Omit<KeyReadRequest, 'log'>, isIndexed = true): Promise<ReadResult> {
    return await this.#log.replacement.read(() => this.#read(request, isIndexed))
  }

  async #read({ topic, key, from, bytesMax }: Omit<KeyReadRequest, 'log'>, isIndexed: boolean): Promise<ReadResult> {
    this.#log.requireLocal(from)
    const first = Math.min(Math.max(from, this.#log.start), this.#log.tail.end)
    const progress: Progress = { filters: new FilterSet([topic]), key, batches: [], bytes: 0, at: first }
    if (isIndexed && !(await this.#readStored(progress, topic, bytesMax)))
      return { batches: withoutDeleted(this.#log, progress.batches), next: progress.at, atEnd: false, from: first }
    const bytesLeft = Math.max(1, bytesMax - progress.bytes)
    const rest = await this.#catchUp.read({ from: progress.at, filters: [topic], bytesMax: bytesLeft }, progress.filters)
    for (const batch of rest.batches) this.#take(progress, [batch], Number.POSITIVE_INFINITY)
    return {
      batches: withoutDeleted(this.#log, progress.batches),
      next: rest.next,
      atEnd: rest.next >= this.#log.stableEnd,
      from: this.#log.stored === undefined ? rest.from : first,
    }
  }

  /** Reads up to where the tail begins now; false when it stopped earlier. */
  async #readStored(progress: Progress, topic: string, bytesMax: number): Promise<boolean> {
    const { stored, tail } = this.#log
    const to = tail.first
    if (stored === undefined || progress.at >= to) return true
    const id = (await stored.dictionary.find(topic))?.id
    if (id === undefined) return true
    const positions = await stored.log.positionsOfKey(id, progress.key, progress.at, to, POSITIONS_MAX)
    const ids = new Set([id])
    for (const position of positions) {
      // All matches in a chunk were read with its first one.
      if (position < progress.at) continue
      if (progress.bytes >= bytesMax) return false
      const chunk = await stored.log.chunkAt(position)
      if (chunk === undefined) continue
      const end = Math.min(chunk.end, to)
      for (const sources of await stored.records.ofChunks([chunk], ids)) this.#take(progress, sources, end)
      progress.at = end
    }
    if (positions.length === POSITIONS_MAX) return false
    progress.at = Math.max(progress.at, to)
    return true
  }

  #take(progress: Progress, sources: readonly RecordBatch[], to: Position): void {
    const { filters, key, at } = progress
    const wanted: RecordQuery = { filters, key, from: at, to }
    const batch = this.#selection.select(sources, wanted, undefined)
    if (batch === undefined) return
    progress.batches.push(batch)
    progress.bytes += payloadBytesOf(batch)
  }
}
