// SPDX-License-Identifier: Apache-2.0
// Iterates over a query's range of one log in slices, forwards or backwards.
import { isPlatformError } from '#base/error'
import type { EngineClient, LogDescription, Position } from '#contract/client/engine-client'
import type { SearchRange } from '#contract/client/search-client'
import type { RecordBatch } from '#contract/record/record-batch'

export type LogSource = Pick<EngineClient, 'read' | 'positionAt' | 'extent'>

/** The matching topics' records between the walk's current and next offset. */
export interface Slice {
  /** In the order of the log, whichever way the walk goes. */
  readonly batches: readonly RecordBatch[]
  /** Records from this position on are not part of the slice. */
  readonly end: Position
  /** The walk's offset after this slice. */
  readonly offset: Position
}

/** Reading and copying a slice blocks the event loop for a few milliseconds. */
const SLICE_BYTES = 128 * 1024
/** A stored record may take a neighbour's timestamp, which is at most this much earlier. */
const TIME_EARLY_MS_MAX = 100
/** Added when looking up the end, so that the first guess is usually right. The evaluator drops records past the range. */
const END_MARGIN_MS = 1000
/** Positions of the first slice of a backward walk. */
const SPAN_FIRST = 256
/** Reads that a backward slice may take. */
const READS_MAX = 8

export class LogWalk {
  readonly log: LogDescription
  /** Forwards, the first unscanned offset; backwards, the last scanned one. Undefined before the first read. */
  offset: Position | undefined
  readonly #source: LogSource
  readonly #filter: string
  readonly #range: SearchRange
  /** The offset at which the walk ends, once looked up. */
  #goal: Position | undefined
  #span = SPAN_FIRST

  constructor(source: LogSource, log: LogDescription, filter: string, range: SearchRange, offset: Position | undefined) {
    this.#source = source
    this.log = log
    this.#filter = filter
    this.#range = range
    this.offset = offset
  }

  get isDone(): boolean {
    if (this.offset === undefined || this.#goal === undefined) return false
    return this.#range.isNewestFirst ? this.offset <= this.#goal : this.offset >= this.#goal
  }

  /** The next slice, possibly empty. The caller advances `offset`, so an abandoned read skips nothing. */
  async peek(): Promise<Slice> {
    const { isNewestFirst } = this.#range
    this.offset ??= await (isNewestFirst ? this.#end() : this.#start())
    this.#goal ??= await (isNewestFirst ? this.#start() : this.#end())
    if (this.isDone) return { batches: [], end: this.offset, offset: this.offset }
    return await (isNewestFirst ? this.#before(this.offset, this.#goal) : this.#from(this.offset, this.#goal))
  }

  async #start(): Promise<Position> {
    const { fromMs, fromOffset } = this.#range
    const { id } = this.log
    return Math.max(fromOffset, this.#source.extent(id).first, fromMs === 0 ? 0 : await this.#source.positionAt(id, fromMs, this.#filter))
  }

  /** The end of the range only shortens the walk. Finding it reads other topics too, whose archive may be down. */
  async #end(): Promise<Position> {
    try {
      return await this.#endOfRange()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return this.#source.extent(this.log.id).end
    }
  }

  /** `positionAt` may return an early offset, which is harmless for a start. An end is verified and corrected by binary search. */
  async #endOfRange(): Promise<Position> {
    const { toMs } = this.#range
    let late = this.#source.extent(this.log.id).end
    if (!Number.isFinite(toMs)) return late
    let early = await this.#source.positionAt(this.log.id, toMs + END_MARGIN_MS)
    if (early >= late || (await this.#isPastRange(early))) return early
    while (early + 1 < late) {
      const middle = Math.floor((early + late) / 2)
      if (await this.#isPastRange(middle)) late = middle
      else early = middle
    }
    return late
  }

  /** True only when no record from this position on is in the range. */
  async #isPastRange(from: Position): Promise<boolean> {
    const { batches, atEnd } = await this.#source.read({
      log: this.log.id,
      from,
      filters: ['#', this.#filter],
      bytesMax: 1,
      recordsMax: 1,
      withHistory: true,
    })
    return batches[0] === undefined ? atEnd : batches[0].appendTimeMs >= this.#range.toMs + TIME_EARLY_MS_MAX
  }

  async #from(from: Position, end: Position): Promise<Slice> {
    const request = { log: this.log.id, from, filters: [this.#filter], bytesMax: SLICE_BYTES, recordsMax: end - from, withHistory: true }
    const { batches, next, atEnd } = await this.#source.read(request)
    return { batches: batches.filter(({ basePosition }) => basePosition < end), end, offset: atEnd ? end : Math.min(next, end) }
  }

  /**
   * Logs are read forwards only, so a backward slice is a span of positions that is read whole. The span grows while slices are small. One that holds
   * too much is given up for a shorter one; a span of one position always fits.
   */
  async #before(end: Position, first: Position): Promise<Slice> {
    const start = Math.max(first, end - this.#span)
    const batches: RecordBatch[] = []
    let at = start
    for (let reads = 0; at < end; reads++) {
      if (reads === READS_MAX || bytesOf(batches) >= SLICE_BYTES) {
        this.#span = Math.max(1, Math.min(at - start, Math.floor((end - start) / 2)))
        return { batches: [], end, offset: end }
      }
      const part = await this.#from(at, end)
      batches.push(...part.batches)
      at = part.offset
    }
    if (2 * bytesOf(batches) < SLICE_BYTES) this.#span *= batches.length === 0 ? 8 : 2
    return { batches, end, offset: start }
  }
}

export const bytesOf = (batches: readonly RecordBatch[]): number => batches.reduce((sum, { bytes }) => sum + bytes.length, 0)
