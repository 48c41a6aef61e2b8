// SPDX-License-Identifier: Apache-2.0
// Gets the bytes of pieces with few requests, and keeps them. An extent is a run of neighbouring pieces that came with one request; it is under way, in memory, on the disk, or in both.
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ByteRange } from '#contract/client/pack-store'
import type { Piece } from '../format/pack-directory.ts'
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
  underWay: Promise<Buffer> | undefined
  /** Also while it waits for the disk. */
  memory: Buffer | undefined
  isBeingWritten: boolean
  place: FilePlace | undefined
  /** Bytes that were fetched ahead and that no reader has come for yet. They pin the extent up to `pinnedUntilMs`. */
  unreadBytes: number
  pinnedUntilMs: number
}

const KIB = 1024
const MEMORY_BYTES = 32 * KIB * KIB
/** What an extent takes beside its bytes. */
const EXTENT_BYTES = KIB
/** Of one request, unless a piece is larger: several side by side are faster than a long one. */
const REQUEST_BYTES_MAX = 4 * KIB * KIB
/** Unwanted bytes between two pieces that are fetched to save a request. Without room ahead they would be fetched again for each band, so fewer are. */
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
  /** Extents with unread bytes, in the order in which their pins end. */
  readonly #pinned = new Set<Extent>()
  #unreadBytes = 0

  constructor(clock: Clock, files: CacheFiles | undefined) {
    this.#clock = clock
    this.#files = files
  }

  get memoryBytes(): number {
    return this.#inMemory.weight
  }

  /** How much more may be fetched ahead without pushing out what other readers are about to need. `part`: of the room that there is for all. */
  roomAhead(part = 1): number {
    for (const extent of this.#pinned) {
      if (extent.pinnedUntilMs > this.#clock.monotonic()) break
      this.#setUnread(extent, 0)
    }
    if (this.#files?.isBehind) return 0
    return Math.max(0, part * AHEAD_PART * Math.max(MEMORY_BYTES, this.#files?.capacityBytes ?? 0) - this.#unreadBytes)
  }

  has(source: PackSource, index: number): boolean {
    return this.#byPiece.has(source.keyBase + index)
  }

  /** Requests the pieces that are neither here nor under way. Resolves when the requests have ended; failures are told to those who `take`. */
  async request(source: PackSource, pieces: readonly Piece[], hasRoom: boolean): Promise<void> {
    const missing = pieces.filter(({ index }) => !this.has(source, index)).sort((a, b) => a.offset - b.offset)
    const runs = runsOf(missing, hasRoom ? GAP_BYTES_MAX : GAP_BYTES_MAX_WITHOUT_ROOM)
    await Promise.all(runs.map((run) => this.#fetch(source, run)))
  }

  /** The bytes of a piece, not checked, in memory of their own. They are undefined when the disk has failed to give them back. */
  async take(source: PackSource, piece: Piece): Promise<{ readonly bytes: Buffer | undefined; readonly from: PieceOrigin }> {
    const key = source.keyBase + piece.index
    if (!this.#byPiece.has(key)) void this.#fetch(source, [piece])
    const extent = this.#byPiece.get(key) as Extent
    const { memory, underWay, place } = extent
    const skipped = piece.offset - extent.offset
    this.#setUnread(extent, Math.max(0, extent.unreadBytes - piece.length))
    if (place !== undefined) this.#files?.touch(place.file)
    this.#inMemory.get(extent)
    const whole = memory ?? (await underWay)
    if (whole === undefined) return { bytes: place && (await this.#files?.read(place, skipped, piece.length)), from: 'disk' }
    return { bytes: partOf(whole, skipped, piece.length), from: memory === undefined ? 'archive' : 'memory' }
  }

  /** The next `take` of the piece asks the archive. */
  discard(source: PackSource, piece: Piece): void {
    this.#byPiece.delete(source.keyBase + piece.index)
  }

  clearMemory(): void {
    this.#inMemory.clear()
  }

  async #fetch(source: PackSource, run: readonly Piece[]): Promise<void> {
    const [{ offset }, last] = [run[0] as Piece, run.at(-1) as Piece]
    const range = { offset, length: last.offset + last.length - offset }
    const underWay = source.lane.request(source.name, range)
    const keys = run.map(({ index }) => source.keyBase + index)
    const extent: Extent = {
      ...range,
      keys,
      underWay,
      memory: undefined,
      isBeingWritten: false,
      place: undefined,
      unreadBytes: 0,
      pinnedUntilMs: 0,
    }
    for (const key of keys) this.#byPiece.set(key, extent)
    this.#setUnread(extent, bytesOf(run))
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

export const bytesOf = (pieces: readonly Piece[]): number => pieces.reduce((sum, { length }) => sum + length, 0)

/** Ascending pieces, grouped into requests. */
function runsOf(pieces: readonly Piece[], gapBytesMax: number): Piece[][] {
  const runs: Piece[][] = []
  let [start, end] = [0, Number.NEGATIVE_INFINITY]
  for (const piece of pieces) {
    if (piece.offset - end > gapBytesMax || piece.offset + piece.length - start > REQUEST_BYTES_MAX) {
      runs.push([])
      start = piece.offset
    }
    runs.at(-1)?.push(piece)
    end = piece.offset + piece.length
  }
  return runs
}

/** A copy, unless it is all: a small piece must not keep a large extent, or a slab of Node's pool, alive. */
function partOf(whole: Buffer, skipped: number, length: number): Buffer {
  if (length === whole.length) return whole
  const part = Buffer.allocUnsafeSlow(length)
  whole.copy(part, 0, skipped, skipped + length)
  return part
}
