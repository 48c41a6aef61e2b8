// SPDX-License-Identifier: Apache-2.0
// A pack whose directory is loaded. Loads the pieces that a reader needs and prefetches the next ones.
import type { Position } from '#contract/client/engine-client'
import type { NamedCell } from './batch-assembly.ts'
import { bytesOf, type ExtentCache, type PackSource } from './cache/extent-cache.ts'
import type { PieceCache } from './cache/piece-cache.ts'
import { decodeNames } from './format/column-names.ts'
import { BOUND_LENGTH_MAX, type ColumnBounds, type PackDirectory, type Piece } from './format/pack-directory.ts'
import { decodeCell, decodeMarks, type Marks } from './format/piece-codec.ts'
import type { LoadedBand } from './page-builder.ts'

/** The cells of some columns in the bands [from, to). */
export interface Area {
  readonly columns: readonly number[]
  readonly from: number
  readonly to: number
}

const MIB = 1024 * 1024
/** Size of a prefetch window, which covers a whole pack of the default size. */
const WINDOW_BYTES = 20 * MIB
/** The next window is requested when less than this is cached ahead of the reader. */
const READ_AHEAD_BYTES = 8 * MIB
/** Share of the prefetch budget for packs that nobody reads yet. The rest is reserved for active readers. */
const UNREAD_PACKS_FRACTION = 2 / 3

export class OpenPack {
  readonly source: PackSource
  readonly directory: PackDirectory
  readonly #extents: ExtentCache
  readonly #pieces: PieceCache

  constructor(extents: ExtentCache, pieces: PieceCache, source: PackSource, directory: PackDirectory) {
    this.#extents = extents
    this.#pieces = pieces
    this.source = source
    this.directory = directory
  }

  /** The cells of the columns that may have positions in [from, to). */
  areaOf(columns: readonly number[], { from, to }: { readonly from: Position; readonly to: Position }): Area {
    return { columns, from: this.directory.bandAt(from), to: this.directory.bandAt(to - 1) + 1 }
  }

  /** The longest prefix of the area that fits in `bytesMax`, but at least one band. */
  prefixOf(area: Area, bytesMax: number): Area & { readonly bytes: number } {
    const { directory } = this
    let [to, bytes] = [area.from, 0]
    for (; to < area.to; to++) {
      let more = 0
      for (const column of area.columns) more += directory.lengthOf(directory.numbers.cell(column, to))
      if (to > area.from && bytes + more > bytesMax) break
      bytes += more
    }
    return { ...area, to, bytes }
  }

  /** Loads the bands of `needed`, a prefix of `rest`, and prefetches from `rest`. */
  async load(needed: Area, rest: Area): Promise<LoadedBand[]> {
    const pieces = this.#piecesOf(needed)
    if (!pieces.every(({ index }) => this.#pieces.has(this.source, index))) this.#request(needed, rest)
    const { numbers } = this.directory
    const isNames = new Set(needed.columns.map((column) => numbers.names(column)))
    const decoded = await Promise.all(
      pieces.map((piece) =>
        isNames.has(piece.index) ? this.#pieces.get(this.source, piece, decodeNames) : this.#pieces.get(this.source, piece, decodeCell),
      ),
    )
    const byIndex = new Map(pieces.map(({ index }, at) => [index, decoded[at]]))
    const bands: LoadedBand[] = []
    for (let band = needed.from; band < needed.to; band++) {
      const cells = needed.columns
        .filter((column) => byIndex.has(numbers.cell(column, band)))
        .map((column) => ({ names: byIndex.get(numbers.names(column)), cell: byIndex.get(numbers.cell(column, band)) }) as NamedCell)
      bands.push({ timeMs: this.directory.band(band).timeMs, cells })
    }
    return bands
  }

  /** Prefetches the area's first window. False if the cache is full or there is more urgent work. */
  async prefetch(area: Area): Promise<boolean> {
    const window = this.prefixOf(area, WINDOW_BYTES)
    if (window.bytes > this.#extents.prefetchBudget(this.source, UNREAD_PACKS_FRACTION)) return false
    return await this.source.lane.tryPrefetch(window.bytes, () =>
      this.#extents.request(this.source, this.directory, this.#missingOf(window)),
    )
  }

  /** A column with a single topic needs no request, because the directory names it. */
  async topicsOf(columns: readonly number[]): Promise<readonly string[]> {
    const { directory, source } = this
    const topics: string[] = []
    const pieces: Piece[] = []
    for (const column of columns) {
      const { first, last } = directory.columns[column] as ColumnBounds
      if (first === last && first.length < BOUND_LENGTH_MAX) topics.push(first)
      else pieces.push(directory.piece(directory.numbers.names(column)))
    }
    void this.#extents.request(source, directory, this.#uncached(pieces))
    for (const piece of pieces) {
      const names = await this.#pieces.get(source, piece, decodeNames)
      for (let index = 0; index < names.starts.length - 1; index++) topics.push(names.topic(index))
    }
    return topics
  }

  async marks(index: number): Promise<Marks> {
    return await this.#pieces.get(this.source, this.directory.piece(index), decodeMarks)
  }

  /** Requests a window within the prefetch budget, unless enough is already cached ahead of the reader. */
  #request(needed: Area, rest: Area): void {
    if (this.#missingOf(this.prefixOf(rest, READ_AHEAD_BYTES)).length === 0) return
    const window = this.prefixOf(rest, WINDOW_BYTES)
    const budgetBytes = this.#extents.prefetchBudget(this.source)
    let missing = this.#missingOf(window)
    if (bytesOf(missing) > budgetBytes) missing = this.#missingOf({ ...rest, to: Math.max(needed.to, this.prefixOf(rest, budgetBytes).to) })
    void this.#extents.request(this.source, this.directory, missing)
  }

  #missingOf(area: Area): Piece[] {
    return this.#uncached(this.#piecesOf(area))
  }

  #uncached(pieces: readonly Piece[]): Piece[] {
    return pieces.filter(({ index }) => !this.#extents.has(this.source, index) && !this.#pieces.has(this.source, index))
  }

  /** The cells that are not empty, and the names of their columns. */
  #piecesOf({ columns, from, to }: Area): Piece[] {
    const { directory } = this
    const pieces: Piece[] = []
    for (const column of columns) {
      const count = pieces.length
      for (let index = directory.numbers.cell(column, from); index < directory.numbers.cell(column, to); index++)
        if (directory.lengthOf(index) > 0) pieces.push(directory.piece(index))
      if (pieces.length > count) pieces.push(directory.piece(directory.numbers.names(column)))
    }
    return pieces
  }
}
