// SPDX-License-Identifier: Apache-2.0
// Fetches pieces with coalesced requests and caches the raw bytes. An extent is a run of adjacent pieces from one request. It is
// either in flight, or cached in memory, on disk or both.
import { assert } from '#base/assert'
import { unpinned } from '#base/binary/unpinned'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ByteRange } from '#contract/client/pack-store'
import type { PackDirectory, Piece } from '../format/pack-directory.ts'
import type { PieceOrigin } from '../pack-metrics.ts'
import type { CacheEntry, CacheFiles, FileLocation } from './cache-files.ts'
import { Lru } from './lru.ts'
import type { StoreLane } from './store-lane.ts'

/** Identifies a pack to the caches. */
export interface PackSource {
  readonly name: string
  readonly lane: StoreLane
  /** The key of a piece in the caches is this plus its index. */
  readonly keyBase: number
  /** The pack is never written to the disk cache. */
  readonly isMemoryOnly: boolean
}

interface Extent extends ByteRange {
  readonly keys: readonly number[]
  /** Groups of pieces that are read from disk together. */
  readonly spans: readonly ByteRange[]
  inFlight: Promise<Buffer> | undefined
  /** Stays set until a pending disk write finishes. */
  memory: Buffer | undefined
  isBeingWritten: boolean
  location: FileLocation | undefined
  /** Prefetched bytes that no reader has consumed. They pin the extent until `pinnedUntilMs`. */
  unreadBytes: number
  pinnedUntilMs: number
}

interface SpanRead {
  readonly length: number
  readonly bytes: Promise<Buffer | undefined>
}

const KIB = 1024
const MEMORY_BYTES = 32 * KIB * KIB
/** Disk read-ahead. One read costs about as much as copying this many bytes, and a column's cells are read in order. */
const SPAN_BYTES = 64 * KIB
const SPANS_MEMORY_BYTES = 16 * KIB * KIB
/** Memory overhead per extent. */
const EXTENT_BYTES = KIB
/** Exceeded only by a single large piece. Parallel requests are faster than one long request. */
const REQUEST_BYTES_MAX = 4 * KIB * KIB
/**
 * Largest gap between pieces that is fetched to save a request. A full cache uses the lower limit, because it would refetch the gap
 * for every band.
 */
const GAP_BYTES_MAX = 128 * KIB
const GAP_BYTES_MAX_WHEN_FULL = 8 * KIB
/** Fraction of the cache available for prefetching. */
const PREFETCH_FRACTION = 3 / 4
/** Prefetched data is unpinned after this long without a read. */
const PIN_MS = 30_000

export class ExtentCache {
  readonly #clock: Clock
  readonly #files: CacheFiles | undefined
  readonly #byPiece = new Map<number, Extent>()
  readonly #inMemory = new Lru<Extent, Extent>(
    MEMORY_BYTES,
    (extent) => EXTENT_BYTES + extent.length,
    (extent) => this.#releaseIfEvicted(extent),
  )
  readonly #spans = new Lru<ByteRange, SpanRead>(SPANS_MEMORY_BYTES, ({ length }) => EXTENT_BYTES + length)
  /** Extents with unread bytes, in the order in which their pins end. */
  readonly #pinned = new Set<Extent>()
  #unreadBytes = 0

  constructor(clock: Clock, files: CacheFiles | undefined) {
    this.#clock = clock
    this.#files = files
  }

  get memoryBytes(): number {
    return this.#inMemory.weight + this.#spans.weight
  }

  /** Bytes that can be prefetched without evicting data that other readers are about to need. `fraction` scales the total budget. */
  prefetchBudget({ isMemoryOnly }: PackSource, fraction = 1): number {
    for (const extent of this.#pinned) {
      if (extent.pinnedUntilMs > this.#clock.monotonic()) break
      this.#setUnread(extent, 0)
    }
    const diskBytes = isMemoryOnly || this.#files === undefined || this.#files.isBehind ? 0 : this.#files.capacityBytes
    return Math.max(0, fraction * PREFETCH_FRACTION * Math.max(MEMORY_BYTES, diskBytes) - this.#unreadBytes)
  }

  has(source: PackSource, index: number): boolean {
    return this.#byPiece.has(source.keyBase + index)
  }

  /** Requests the pieces that are neither cached nor in flight. Resolves when the requests finish; failures surface in `take`. */
  async request(source: PackSource, directory: PackDirectory, pieces: readonly Piece[]): Promise<void> {
    const missing = pieces.filter(({ index }) => !this.has(source, index)).sort((a, b) => a.offset - b.offset)
    let runs = runsOf(missing, GAP_BYTES_MAX, REQUEST_BYTES_MAX)
    if (bytesOf(runs.map(rangeOf)) > this.prefetchBudget(source)) runs = runsOf(missing, GAP_BYTES_MAX_WHEN_FULL, REQUEST_BYTES_MAX)
    await Promise.all(runs.map((run) => this.#fetch(source, directory.piecesBetween(run[0] as Piece, run.at(-1) as Piece), bytesOf(run))))
  }

  /** Returns a piece's unverified bytes, possibly a view of a larger buffer. `bytes` is undefined if the disk read failed. */
  async take(source: PackSource, piece: Piece): Promise<{ readonly bytes: Buffer | undefined; readonly from: PieceOrigin }> {
    const key = source.keyBase + piece.index
    if (!this.#byPiece.has(key)) void this.#fetch(source, [piece], piece.length)
    const extent = this.#byPiece.get(key) as Extent
    const { memory, inFlight, location } = extent
    this.#setUnread(extent, Math.max(0, extent.unreadBytes - piece.length))
    this.#inMemory.get(extent)
    if (location !== undefined) this.#files?.touch(location.file)
    if (memory !== undefined) return { bytes: partOf(memory, extent, piece), from: 'memory' }
    if (inFlight !== undefined) return { bytes: partOf(await inFlight, extent, piece), from: 'archive' }
    const span = extent.spans.findLast(({ offset }) => offset <= piece.offset) as ByteRange
    const bytes = await this.#readSpan(extent, span)
    return { bytes: bytes && partOf(bytes, span, piece), from: 'disk' }
  }

  /** Makes the next `take` fetch the piece from the archive. */
  discard(source: PackSource, piece: Piece): void {
    this.#byPiece.delete(source.keyBase + piece.index)
  }

  clearMemory(): void {
    this.#inMemory.clear()
    this.#spans.clear()
  }

  #readSpan({ location, offset }: Extent, span: ByteRange): Promise<Buffer | undefined> {
    const known = this.#spans.get(span)
    if (known !== undefined) return known.bytes
    assert(location !== undefined && this.#files !== undefined, 'an extent that is neither in flight nor in memory is on the disk')
    const bytes = this.#files.read(location, span.offset - offset, span.length).then((read) => read && unpinned(read))
    // A longer span is one piece, and pieces are kept once they are decoded.
    if (span.length <= SPAN_BYTES) this.#spans.set(span, { length: span.length, bytes })
    return bytes
  }

  /** The pieces of `run` must be contiguous. */
  async #fetch(source: PackSource, run: readonly Piece[], wantedBytes: number): Promise<void> {
    const range = rangeOf(run)
    const inFlight = source.lane.request(source.name, range)
    const keys = run.map(({ index }) => source.keyBase + index).filter((key) => !this.#byPiece.has(key))
    const extent: Extent = {
      ...range,
      keys,
      spans: runsOf(run, 0, SPAN_BYTES).map(rangeOf),
      inFlight,
      memory: undefined,
      isBeingWritten: false,
      location: undefined,
      unreadBytes: 0,
      pinnedUntilMs: 0,
    }
    for (const key of keys) this.#byPiece.set(key, extent)
    this.#setUnread(extent, wantedBytes)
    const bytes = await inFlight.catch(ignoreFailure)
    extent.inFlight = undefined
    if (bytes === undefined) return this.#releaseIfEvicted(extent)
    extent.memory = unpinned(bytes)
    if (this.#files !== undefined && !source.isMemoryOnly) void this.#write(this.#files, extent, bytes)
    this.#inMemory.set(extent, extent)
  }

  async #write(files: CacheFiles, extent: Extent, bytes: Buffer): Promise<void> {
    extent.isBeingWritten = true
    await files.write(bytes, this.#entryOf(extent))
    extent.isBeingWritten = false
    this.#releaseIfEvicted(extent)
  }

  #entryOf(extent: Extent): CacheEntry {
    return {
      isPinned: () => extent.pinnedUntilMs > this.#clock.monotonic(),
      moved: (location) => {
        extent.location = location
        this.#releaseIfEvicted(extent)
      },
    }
  }

  /** Releases the memory of an evicted extent, and removes it from the index unless it is on disk. */
  #releaseIfEvicted(extent: Extent): void {
    if (extent.isBeingWritten || this.#inMemory.has(extent)) return
    extent.memory = undefined
    if (extent.location !== undefined) return
    this.#setUnread(extent, 0)
    for (const key of extent.keys) if (this.#byPiece.get(key) === extent) this.#byPiece.delete(key)
  }

  #setUnread(extent: Extent, bytes: number): void {
    this.#unreadBytes += bytes - extent.unreadBytes
    extent.unreadBytes = bytes
    extent.pinnedUntilMs = bytes === 0 ? Number.NEGATIVE_INFINITY : this.#clock.monotonic() + PIN_MS
    this.#pinned.delete(extent)
    if (bytes > 0) this.#pinned.add(extent)
  }
}

export const bytesOf = (ranges: readonly ByteRange[]): number => ranges.reduce((sum, { length }) => sum + length, 0)

/** Ascending pieces, in groups of up to `bytesMax`; a longer piece is a group by itself. */
function runsOf(pieces: readonly Piece[], gapBytesMax: number, bytesMax: number): Piece[][] {
  const runs: Piece[][] = []
  let [start, end] = [0, Number.NEGATIVE_INFINITY]
  for (const piece of pieces) {
    if (piece.offset - end > gapBytesMax || piece.offset + piece.length - start > bytesMax) {
      runs.push([])
      start = piece.offset
    }
    runs.at(-1)?.push(piece)
    end = piece.offset + piece.length
  }
  return runs
}

function rangeOf(run: readonly Piece[]): ByteRange {
  const [{ offset }, last] = [run[0] as Piece, run.at(-1) as Piece]
  return { offset, length: last.offset + last.length - offset }
}

/** Slices a piece out of `bytes`, which cover `range`. */
const partOf = (bytes: Buffer, range: ByteRange, { offset, length }: Piece): Buffer =>
  bytes.subarray(offset - range.offset, offset - range.offset + length)
