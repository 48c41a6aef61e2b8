// SPDX-License-Identifier: Apache-2.0
// Gets the bytes of pieces with few requests, and keeps them. An extent is a run of neighbouring pieces that came with one request; it is under way, in memory, on the disk, or both of these.
import { assert } from '#base/assert'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ByteRange } from '#contract/client/pack-store'
import type { PackDirectory, Piece } from '../format/pack-directory.ts'
import type { PieceOrigin } from '../pack-metrics.ts'
import type { CacheFiles, FilePlace, Tenant } from './cache-files.ts'
import { Lru } from './lru.ts'
import type { StoreLane } from './store-lane.ts'

/** A pack as the caches know it. */
export interface PackSource {
  readonly name: string
  readonly lane: StoreLane
  /** The key of a piece in the caches is this plus its index. */
  readonly keyBase: number
}

interface Extent extends ByteRange {
  readonly keys: readonly number[]
  /** Its pieces in groups that are read from the disk at once. */
  readonly spans: readonly ByteRange[]
  underWay: Promise<Buffer> | undefined
  /** Also while it waits for the disk. */
  memory: Buffer | undefined
  isBeingWritten: boolean
  place: FilePlace | undefined
  /** Bytes that were fetched ahead and that no reader has come for yet. They pin the extent up to `pinnedUntilMs`. */
  unreadBytes: number
  pinnedUntilMs: number
}

interface SpanRead {
  readonly length: number
  readonly bytes: Promise<Buffer | undefined>
}

const KIB = 1024
const MEMORY_BYTES = 32 * KIB * KIB
/** A read of the disk costs about as much as copying so many bytes, and the next cells of a column are the next that are needed. */
const SPAN_BYTES = 64 * KIB
const SPANS_MEMORY_BYTES = 16 * KIB * KIB
/** What an extent takes beside its bytes. */
const EXTENT_BYTES = KIB
/** Of one request, unless a piece is larger: several side by side are faster than a long one. */
const REQUEST_BYTES_MAX = 4 * KIB * KIB
/** Unwanted bytes between two pieces that are fetched to save a request. Without room to keep them they would be fetched again for each band. */
const GAP_BYTES_MAX = 128 * KIB
const GAP_BYTES_MAX_WITHOUT_ROOM = 8 * KIB
/** The part of the cache that may be fetched ahead of readers. */
const AHEAD_PART = 3 / 4
/** A reader that has not come for so long is taken to be gone. */
const PIN_MS = 30_000

export class ExtentCache {
  readonly #clock: Clock
  readonly #files: CacheFiles | undefined
  readonly #byPiece = new Map<number, Extent>()
  readonly #inMemory = new Lru<Extent, Extent>(
    MEMORY_BYTES,
    (extent) => EXTENT_BYTES + extent.length,
    (extent) => this.#settle(extent),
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

  /** How much more may be fetched ahead without pushing out what other readers are about to need. `part`: of the room that there is for all. */
  roomAhead(part = 1): number {
    for (const extent of this.#pinned) {
      if (extent.pinnedUntilMs > this.#clock.monotonic()) break
      this.#setUnread(extent, 0)
    }
    const diskBytes = this.#files === undefined || this.#files.isBehind ? 0 : this.#files.capacityBytes
    return Math.max(0, part * AHEAD_PART * Math.max(MEMORY_BYTES, diskBytes) - this.#unreadBytes)
  }

  has(source: PackSource, index: number): boolean {
    return this.#byPiece.has(source.keyBase + index)
  }

  /** Requests the pieces that are neither here nor under way. Resolves when the requests have ended; failures are told to those who `take`. */
  async request(source: PackSource, directory: PackDirectory, pieces: readonly Piece[]): Promise<void> {
    const missing = pieces.filter(({ index }) => !this.has(source, index)).sort((a, b) => a.offset - b.offset)
    let runs = runsOf(missing, GAP_BYTES_MAX, REQUEST_BYTES_MAX)
    if (bytesOf(runs.map(rangeOf)) > this.roomAhead()) runs = runsOf(missing, GAP_BYTES_MAX_WITHOUT_ROOM, REQUEST_BYTES_MAX)
    await Promise.all(runs.map((run) => this.#fetch(source, directory.piecesBetween(run[0] as Piece, run.at(-1) as Piece), bytesOf(run))))
  }

  /** The bytes of a piece, not checked, and perhaps part of a larger buffer. They are undefined when the disk has failed to give them back. */
  async take(source: PackSource, piece: Piece): Promise<{ readonly bytes: Buffer | undefined; readonly from: PieceOrigin }> {
    const key = source.keyBase + piece.index
    if (!this.#byPiece.has(key)) void this.#fetch(source, [piece], piece.length)
    const extent = this.#byPiece.get(key) as Extent
    const { memory, underWay, place } = extent
    this.#setUnread(extent, Math.max(0, extent.unreadBytes - piece.length))
    this.#inMemory.get(extent)
    if (place !== undefined) this.#files?.touch(place.file)
    if (memory !== undefined) return { bytes: partOf(memory, extent, piece), from: 'memory' }
    if (underWay !== undefined) return { bytes: partOf(await underWay, extent, piece), from: 'archive' }
    const span = extent.spans.findLast(({ offset }) => offset <= piece.offset) as ByteRange
    const bytes = await this.#readSpan(extent, span)
    return { bytes: bytes && partOf(bytes, span, piece), from: 'disk' }
  }

  /** The next `take` of the piece asks the archive. */
  discard(source: PackSource, piece: Piece): void {
    this.#byPiece.delete(source.keyBase + piece.index)
  }

  clearMemory(): void {
    this.#inMemory.clear()
    this.#spans.clear()
  }

  #readSpan({ place, offset }: Extent, span: ByteRange): Promise<Buffer | undefined> {
    const known = this.#spans.get(span)
    if (known !== undefined) return known.bytes
    assert(place !== undefined && this.#files !== undefined, 'an extent that is neither under way nor in memory is on the disk')
    const bytes = this.#files.read(place, span.offset - offset, span.length)
    // A longer span is one piece, and pieces are kept once they are decoded.
    if (span.length <= SPAN_BYTES) this.#spans.set(span, { length: span.length, bytes })
    return bytes
  }

  /** `run`: pieces without gaps between them. */
  async #fetch(source: PackSource, run: readonly Piece[], wantedBytes: number): Promise<void> {
    const range = rangeOf(run)
    const underWay = source.lane.request(source.name, range)
    const keys = run.map(({ index }) => source.keyBase + index).filter((key) => !this.#byPiece.has(key))
    const extent: Extent = {
      ...range,
      keys,
      spans: runsOf(run, 0, SPAN_BYTES).map(rangeOf),
      underWay,
      memory: undefined,
      isBeingWritten: false,
      place: undefined,
      unreadBytes: 0,
      pinnedUntilMs: 0,
    }
    for (const key of keys) this.#byPiece.set(key, extent)
    this.#setUnread(extent, wantedBytes)
    const bytes = await underWay.catch(ignoreFailure)
    extent.underWay = undefined
    if (bytes === undefined) return this.#settle(extent)
    extent.memory = bytes
    if (this.#files !== undefined) void this.#write(this.#files, extent, bytes)
    this.#inMemory.set(extent, extent)
  }

  async #write(files: CacheFiles, extent: Extent, bytes: Buffer): Promise<void> {
    extent.isBeingWritten = true
    await files.write(bytes, this.#tenantOf(extent))
    extent.isBeingWritten = false
    this.#settle(extent)
  }

  #tenantOf(extent: Extent): Tenant {
    return {
      isPinned: () => extent.pinnedUntilMs > this.#clock.monotonic(),
      moved: (place) => {
        extent.place = place
        this.#settle(extent)
      },
    }
  }

  /** Lets go of memory that nothing counts any more, and forgets an extent that is nowhere. */
  #settle(extent: Extent): void {
    if (extent.isBeingWritten || this.#inMemory.has(extent)) return
    extent.memory = undefined
    if (extent.place !== undefined) return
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

/** `bytes` are those of `range`. */
const partOf = (bytes: Buffer, range: ByteRange, { offset, length }: Piece): Buffer =>
  bytes.subarray(offset - range.offset, offset - range.offset + length)
