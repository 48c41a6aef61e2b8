// SPDX-License-Identifier: Apache-2.0
// Reads packs for all logs of a node through one cache. All of its work shares a budget of a few milliseconds per event loop turn.

import { LoopShare } from '#base/async/loop-share'
import { fnv1a } from '#base/binary/fnv'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import type { Metrics } from '#base/port/metrics'
import type { Position } from '#contract/client/engine-client'
import type { PackStore } from '#contract/client/pack-store'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Pack } from '../../log/archived/pack.ts'
import type { FilterSet } from '../../log/read/filter-set.ts'
import { CacheFiles } from './cache/cache-files.ts'
import { ExtentCache, type PackSource } from './cache/extent-cache.ts'
import { Lru } from './cache/lru.ts'
import { PieceCache } from './cache/piece-cache.ts'
import { StoreLane } from './cache/store-lane.ts'
import { chooseColumns } from './column-choice.ts'
import { CRC_BYTES, corruptPack, PackDirectory, type Piece, readTrailer } from './format/pack-directory.ts'
import { lastUpTo } from './format/piece-codec.ts'
import { OpenPack } from './open-pack.ts'
import { type PackMetrics, packMetrics } from './pack-metrics.ts'
import type { LocatedPack, PackReads, Page, PageRequest } from './pack-reads.ts'
import { type LoadedBand, PageBuilder } from './page-builder.ts'
import { checksumOf, runSteps, type Steps } from './steps.ts'

export interface PackReaderPorts {
  readonly clock: Clock
  /** Must fail when full instead of waiting for space. Without a disk, the cache is in memory only. */
  readonly disk: Disk | undefined
  readonly metrics: Metrics
  readonly logger: Logger
}

const MIB = 1024 * 1024
const DIRECTORIES_BYTES = 16 * MIB
const PIECES_BYTES = 48 * MIB
/** Bytes of cells loaded for one page, unless a single band is larger. */
const PAGE_CELLS_BYTES = 2 * MIB
/** Packs with an assigned key range. Cached pieces of an evicted pack become unreachable and age out. */
const PACKS_MAX = 32_768
/** Size of a pack's key range, which exceeds its number of pieces. */
const PACK_KEYS = 2 ** 24
/** Duplicate prefetch hints are ignored for this long, because readers repeat them with every page. */
const HINT_TTL_MS = 10_000
/** Delay before a refused prefetch may be retried. */
const POSTPONED_MS = 100
const HINTS_MAX = 8192
/** The memory cache is cleared after this long without a read. */
const IDLE_MS = 60_000

export class PackReader implements PackReads {
  readonly #clock: Clock
  readonly #share: LoopShare
  readonly #metrics: PackMetrics
  readonly #files: CacheFiles | undefined
  readonly #extents: ExtentCache
  /** Cached separately, so that a full scan does not evict directories. */
  readonly #directories: PieceCache
  readonly #pieces: PieceCache
  /** Never pruned: a reload may replace stores, but a lane is tiny. */
  readonly #lanes = new Map<PackStore, StoreLane>()
  readonly #keyBases = new Lru<string, number>(PACKS_MAX, () => 1)
  /** The time until which each prefetch hint is ignored. */
  readonly #hints = new Lru<string, number>(HINTS_MAX, () => 1)
  readonly #isMemoryOnly: (name: string) => boolean
  #packCount = 0
  #state: 'new' | 'started' | 'stopped' = 'new'
  #idleTimer: Timer | undefined
  #usedMs = 0

  /** `cacheBytes` returns the disk cache limit, and is called on each write. `isMemoryOnly` names the packs that must stay off the disk. */
  constructor({ clock, disk, metrics, logger }: PackReaderPorts, cacheBytes: () => number, isMemoryOnly = (_name: string) => false) {
    this.#isMemoryOnly = isMemoryOnly
    this.#clock = clock
    this.#share = new LoopShare(clock)
    this.#files = disk && new CacheFiles(clock, disk, logger, cacheBytes)
    this.#extents = new ExtentCache(clock, this.#files)
    this.#metrics = packMetrics(metrics, {
      memory: () => this.#extents.memoryBytes + this.#directories.bytes + this.#pieces.bytes,
      disk: () => this.#files?.bytes ?? 0,
    })
    this.#directories = new PieceCache(this.#share, this.#metrics, this.#extents, DIRECTORIES_BYTES)
    this.#pieces = new PieceCache(this.#share, this.#metrics, this.#extents, PIECES_BYTES)
  }

  /** Removes the files that an earlier process has left. */
  async start(): Promise<void> {
    this.#state = 'started'
    await this.#files?.start()
  }

  /** Removes the cache files. Queued and later reads reject with `stopping`; in-flight requests are not awaited. */
  async stop(): Promise<void> {
    this.#state = 'stopped'
    this.#idleTimer?.cancel()
    for (const lane of this.#lanes.values()) lane.close(stopping())
    this.#clearMemory()
    await this.#files?.stop()
  }

  /** Removes the files, and writes none for a minute. */
  async dropCache(): Promise<void> {
    await this.#files?.drop()
  }

  async read(located: LocatedPack, request: PageRequest): Promise<Page> {
    const pack = await this.#open(located)
    const { directory } = pack
    const columns = await runSteps(this.#share, chooseColumns(directory, request.filters))
    if (columns.length === 0) return { batches: [], next: request.to }
    const rest = pack.areaOf(columns, request)
    const needed = pack.prefixOf(rest, PAGE_CELLS_BYTES)
    const end = needed.to < rest.to ? directory.band(needed.to).position : request.to
    return await pack.source.lane.admitRead(needed.bytes, async () => {
      await this.#share.enter()
      return await runSteps(this.#share, pageOf(directory, await pack.load(needed, rest), request, end))
    })
  }

  prefetch(located: LocatedPack, filters: FilterSet): void {
    if (this.#state === 'stopped') return
    const { lane, keyBase } = this.#sourceOf(located)
    if (lane.isBusy) return
    const key = `${keyBase} ${fingerprintOf(filters)}`
    const nowMs = this.#clock.monotonic()
    if (nowMs < (this.#hints.get(key) ?? nowMs)) return
    this.#hints.set(key, nowMs + HINT_TTL_MS)
    const fetch = async (): Promise<void> => {
      const pack = await this.#open(located)
      const columns = await runSteps(this.#share, chooseColumns(pack.directory, filters))
      if (!(await pack.prefetch(pack.areaOf(columns, located.pack)))) this.#hints.set(key, this.#clock.monotonic() + POSTPONED_MS)
    }
    lane.admitPrefetch(fetch).catch(ignoreFailure)
  }

  async fetch(located: LocatedPack, positions: readonly Position[]): Promise<readonly RecordBatch[]> {
    const pack = await this.#open(located)
    const { directory } = pack
    const page = new PageBuilder(directory.base)
    for (let first = 0; first < positions.length; ) {
      const band = directory.bandAt(positions[first] as Position)
      const end = lastUpTo(positions, (directory.bands[band + 1]?.position ?? Number.POSITIVE_INFINITY) - 1) + 1
      const inBand = positions.slice(first, end)
      const places = await pack.marks(directory.numbers.places(band))
      const columns = new Set(inBand.flatMap((position) => places.values[lastUpTo(places.positions, position)] ?? []))
      const area = pack.prefixOf({ columns: [...columns], from: band, to: band + 1 }, 0)
      await pack.source.lane.admitRead(area.bytes, async () => {
        for (const loaded of await pack.load(area, area)) await runSteps(this.#share, page.pick(loaded, inBand))
      })
      first = end
    }
    return await runSteps(this.#share, page.finish())
  }

  async positionAt(located: LocatedPack, timeMs: number): Promise<Position> {
    const { from, to, oldestMs, newestMs } = located.pack
    if (timeMs <= oldestMs) return from
    if (timeMs > newestMs) return to
    const pack = await this.#open(located)
    const band = pack.directory.bands.findIndex((each) => each.newestMs >= timeMs)
    const { positions, values } = await pack.marks(pack.directory.numbers.times(band))
    return Math.max(from, positions[values.findIndex((markMs) => markMs >= timeMs)] as Position)
  }

  async topics(located: LocatedPack, filters: FilterSet): Promise<readonly string[]> {
    const pack = await this.#open(located)
    const columns = await runSteps(this.#share, chooseColumns(pack.directory, filters))
    return await pack.topicsOf(columns)
  }

  async confirm({ store, pack }: LocatedPack): Promise<void> {
    const { offset, length, crc } = directoryOf(pack)
    const bytes = await this.#laneOf(store).requestUrgently(pack.name, { offset, length: pack.directoryBytes })
    const found = await runSteps(this.#share, checksumOf(bytes.subarray(0, length)))
    if (found !== crc || readTrailer(pack.name, bytes).directoryCrc !== crc)
      throw corruptPack(pack.name, 'the CRC of its directory does not match')
  }

  async #open(located: LocatedPack): Promise<OpenPack> {
    const source = this.#sourceOf(located)
    this.#touch()
    const { directory } = await this.#directories.get(source, directoryOf(located.pack), function* (bytes) {
      yield
      const directory = PackDirectory.decode(source.name, bytes)
      return { directory, weightBytes: bytes.length + directory.tablesBytes }
    })
    return new OpenPack(this.#extents, this.#pieces, source, directory)
  }

  #sourceOf({ store, pack }: LocatedPack): PackSource {
    const identity = `${pack.directoryCrc} ${pack.name}`
    let keyBase = this.#keyBases.get(identity)
    if (keyBase === undefined) {
      keyBase = ++this.#packCount * PACK_KEYS
      this.#keyBases.set(identity, keyBase)
    }
    return { name: pack.name, lane: this.#laneOf(store), keyBase, isMemoryOnly: this.#isMemoryOnly(pack.name) }
  }

  #laneOf(store: PackStore): StoreLane {
    if (this.#state === 'stopped') throw stopping()
    const lane = this.#lanes.get(store) ?? new StoreLane(store, this.#metrics)
    this.#lanes.set(store, lane)
    return lane
  }

  #touch(): void {
    this.#usedMs = this.#clock.monotonic()
    if (this.#state === 'started') this.#idleTimer ??= this.#clock.after(IDLE_MS, this.#checkIdle)
  }

  readonly #checkIdle = (): void => {
    const isIdle = this.#clock.monotonic() - this.#usedMs >= IDLE_MS
    this.#idleTimer = isIdle ? undefined : this.#clock.after(IDLE_MS, this.#checkIdle)
    if (isIdle) this.#clearMemory()
  }

  #clearMemory(): void {
    this.#directories.clear()
    this.#pieces.clear()
    this.#extents.clearMemory()
  }
}

const stopping = (): PlatformError => new PlatformError(ERROR_CODES.stopping, 'the node is stopping and reads no more from archives')

/** The directory without its CRC, as the piece before the first. */
const directoryOf = ({ bytes, directoryBytes, directoryCrc }: Pack): Piece => ({
  index: -1,
  offset: bytes - directoryBytes,
  length: directoryBytes - CRC_BYTES,
  crc: directoryCrc,
})

/** `end`: the position after the last of the bands, or the end of the request. */
function* pageOf(directory: PackDirectory, bands: readonly LoadedBand[], request: PageRequest, end: Position): Steps<Page> {
  const page = new PageBuilder(directory.base)
  for (const band of bands) {
    const next = yield* page.merge(band, request)
    if (next !== undefined) return { batches: yield* page.finish(), next }
  }
  return { batches: yield* page.finish(), next: end }
}

/** Hashes a filter set. A collision only skips a prefetch. */
function fingerprintOf({ all, exact, wildcards }: FilterSet): number {
  let sum = all ? 1 : 0
  for (const filters of [exact, wildcards]) for (const filter of filters) sum = (sum + fnv1a(filter)) | 0
  return sum
}
