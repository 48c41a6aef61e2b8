// SPDX-License-Identifier: Apache-2.0
// Verifies the blocks of one table file against their checksums.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ScrubCursor } from '#base/port/scrub'
import { BlockMap, type BlockRange } from './block-map.ts'
import { type BlockExtent, isIntact, readIndex } from './table-format.ts'
import type { TableReader } from './table-reader.ts'

const READ_BYTES = 256 * 1024

/** A table as RocksDB's manifest describes it. */
export interface TableListing {
  readonly number: number
  readonly size: number
  readonly smallest: Buffer
  readonly largest: Buffer
}

/** The blocks that can hold the keys from `low` through `high`: only the first `bytes` of them, or if that is negative the last. */
export interface KeySpan {
  readonly low: Buffer
  readonly high: Buffer
  readonly bytes: number
}

/** A corrupt part of a table. */
export interface TableFlaw {
  readonly table: TableFile
  readonly text: string
  /** A data block, an optional filter, or the index without which no block can be found. */
  readonly part: BlockExtent | 'filter' | 'index'
  /** The keys that may be affected, inclusive. */
  readonly low: Buffer
  readonly high: Buffer
}

export class TableFile implements TableListing {
  readonly number: number
  readonly name: string
  readonly size: number
  readonly smallest: Buffer
  readonly largest: Buffer
  readonly #reader: TableReader
  #map: Promise<BlockMap> | undefined

  constructor({ number, size, smallest, largest }: TableListing, reader: TableReader) {
    this.number = number
    this.name = `${String(number).padStart(6, '0')}.sst`
    this.size = size
    this.smallest = smallest
    this.largest = largest
    this.#reader = reader
  }

  /** Verifies the blocks of a span, except the adjoining `known` ones. Resolves with both together, or with the first flaw. Rejects like `Disk`. */
  async verifySpan({ low, high, bytes }: KeySpan, known: BlockRange | undefined): Promise<BlockRange | TableFlaw> {
    this.#map ??= this.#readMap()
    let map: BlockMap
    try {
      map = await this.#map
    } catch (error) {
      this.#map = undefined
      return this.#indexFlaw(error)
    }
    const wanted = map.truncated(map.blocksOf(low, high), bytes)
    const unknown =
      known === undefined
        ? [wanted]
        : [
            { first: wanted.first, end: Math.min(wanted.end, known.first) },
            { first: Math.max(wanted.first, known.end), end: wanted.end },
          ]
    for (const range of unknown) for await (const [flaw] of this.#verifyBlocks(map, range)) if (flaw !== undefined) return flaw
    return { first: Math.min(wanted.first, known?.first ?? wanted.first), end: Math.max(wanted.end, known?.end ?? 0) }
  }

  /** Verifies the whole file. Rejects like `Disk`, or if `pace` does. */
  async verifyAll(pace: ScrubCursor['pace']): Promise<readonly TableFlaw[]> {
    let map: BlockMap
    try {
      map = await this.#readMap()
    } catch (error) {
      return [this.#indexFlaw(error)]
    }
    const flaws: TableFlaw[] = []
    for await (const found of this.#verifyBlocks(map, map.all, pace)) flaws.push(...found)
    for (const filter of map.filters)
      if (!isIntact(await this.#read(filter), 0, filter.to - filter.from))
        flaws.push(this.#flaw(`the filter at byte ${filter.from} does not match its checksum`, 'filter'))
    await pace(this.size - map.offsetOf(map.all.end), 1)
    return flaws
  }

  /** Yields the flaws that each read finds. */
  async *#verifyBlocks(map: BlockMap, { first, end }: BlockRange, pace?: ScrubCursor['pace']): AsyncGenerator<readonly TableFlaw[], void> {
    for (let block = first; block < end; ) {
      const start = map.offsetOf(block)
      let next = block + 1
      while (next < end && map.offsetOf(next + 1) - start <= READ_BYTES) next++
      const bytes = await this.#read({ from: start, to: map.offsetOf(next) })
      const flaws: TableFlaw[] = []
      for (; block < next; block++) {
        const [from, to] = [map.offsetOf(block), map.offsetOf(block + 1)]
        if (!isIntact(bytes, from - start, to - start))
          flaws.push(this.#flaw(`the block at byte ${from} does not match its checksum`, { from, to }, ...map.boundsOf(block)))
      }
      await pace?.(bytes.length, 1)
      yield flaws
    }
  }

  async #readMap(): Promise<BlockMap> {
    return new BlockMap(await readIndex(this.size, (extent) => this.#read(extent)))
  }

  #read({ from, to }: BlockExtent): Promise<Buffer> {
    return this.#reader.read(this.name, from, to - from)
  }

  #indexFlaw(error: unknown): TableFlaw {
    if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
    return this.#flaw(error.message, 'index')
  }

  #flaw(text: string, part: TableFlaw['part'], low = this.smallest, high = this.largest): TableFlaw {
    return { table: this, text, part, low, high: high.compare(this.largest) < 0 ? high : this.largest }
  }
}
