// SPDX-License-Identifier: Apache-2.0
// Frees disk space when it runs low, by purging first the messages that every subscriber has read and then the oldest. Appends pause
// only if purging cannot keep up.
import { compactionHeadroom, diskLimits, STORED_GROWTH } from '#base/disk-limits'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import type { ClaimSource } from '#contract/client/claims'
import type { LogId } from '#contract/client/engine-client'
import type { ClaimTable } from '../../interest/claim-table.ts'
import type { Clearing } from '../../log/care/clearing.ts'
import type { SegmentStore } from '../../log/care/segment-retention.ts'
import { KnownClaims } from './known-claims.ts'

const CHECK_MS = 1_000
/** Check interval while appends are paused. */
const SHUT_CHECK_MS = 50
const MIB = 1024 * 1024
/** Minimum bytes appended between two early disk checks. */
const UNSEEN_BYTES_MIN = 4 * MIB
/** Cap on the space reserved for compaction, which rewrites data before it frees any. */
const COMPACTION_BYTES_MAX = 1024 * MIB
/** Purging aims for this multiple of the compaction headroom, so that blocked publishers are released. */
const HEADROOM_FACTOR = 1.2
/** Minimum fraction of the store to purge per compaction. */
const COMPACTED_PART = 1 / 8
/**
 * Escalating purge levels. Unread records are relocated out of a file if they make up at most `movedFraction`; the last level drops
 * the rest.
 */
const EFFORT = Object.freeze({
  light: { movedPart: 1 / 4, givesUp: false },
  hard: { movedPart: 3 / 4, givesUp: false },
  last: { movedPart: 3 / 4, givesUp: true },
})
type Effort = (typeof EFFORT)[keyof typeof EFFORT]
/** Limits on relocated bytes: per log, and as a fraction of the disk for all logs. */
const MOVED_BYTES_MAX = 64 * MIB
const MOVED_PER_DISK = 1 / 4
/** One check drops unread messages up to this multiple of the shortfall. */
const GIVEN_UP_MAX = 2
/** How long the loss warning stays active. Continued losses are logged only once. */
const LOSING_MS = 600_000
const ALL = Number.POSITIVE_INFINITY

export interface RoomOptions {
  readonly disk: Pick<Disk, 'space'>
  /** limits.disk_free_min. */
  readonly freeMinBytes: number
  /** Frees unneeded write-ahead log files. */
  readonly reclaimLog: () => Promise<void>
}

export type RoomClearing = Pick<Clearing, 'oldestMs' | 'run'>

/** A partition's consumers are unknown here, so all its messages count as unread. */
export interface RoomPartition {
  readonly clearing: RoomClearing
  /** Whether its messages may be dropped to free space. */
  readonly mayLose: boolean
  /** Its removable records are all archived. */
  readonly isArchived: boolean
}

/** Logs whose space is reclaimed together. */
export interface RoomPlace {
  /** By log. */
  readonly clearings: ReadonlyMap<LogId, RoomClearing>
  /** Files of type segment; absent where the records are in the key-value store. */
  readonly segments?: SegmentStore
}

export interface RoomServices {
  readonly clock: Clock
  readonly logger: Logger
  /** Runs work under the maintenance lock. */
  readonly alone: <Result>(work: () => Promise<Result>) => Promise<Result>
  readonly ends: () => ReadonlyMap<LogId, number>
  readonly claims: ClaimSource
  /** Bytes of the key-value store on the disk. */
  readonly tableBytes: () => number
  /** Compacts a log's key range to reclaim deleted records. */
  readonly compact: (log: LogId) => Promise<void>
  /** Flushes the archive backlog. Resolves with whether that will free `missingBytes`. */
  readonly relieve: (missingBytes: number) => Promise<boolean>
  readonly shut: () => void
  readonly open: () => void
}

export class RoomKeeper {
  readonly #options: RoomOptions
  readonly #services: RoomServices
  readonly #claims: KnownClaims
  readonly #places = new Set<RoomPlace & { readonly clearings: Map<LogId, RoomClearing> }>()
  readonly #partitions = new Map<LogId, Required<RoomPlace> & { readonly partition: RoomPartition }>()
  #freeMinBytes: number
  #unseenBytes = UNSEEN_BYTES_MIN
  #sizeBytes = 0
  #timer: Timer | undefined
  #looking: Promise<void> | undefined
  #isShut = false
  #stopping = false
  /** When unread messages were last removed. */
  #lostAtMs = Number.NEGATIVE_INFINITY

  constructor(options: RoomOptions, services: RoomServices) {
    this.#options = options
    this.#services = services
    this.#claims = new KnownClaims(services.clock, services.ends, services.claims)
    this.#freeMinBytes = options.freeMinBytes
  }

  /** Logs that share segment files are merged into one group. */
  add({ clearings, segments }: RoomPlace): void {
    const shared = segments && [...this.#places].find((place) => place.segments === segments)
    if (shared === undefined) this.#places.add({ clearings: new Map(clearings), ...(segments && { segments }) })
    else for (const [log, clearing] of clearings) shared.clearings.set(log, clearing)
  }

  addPartition(log: LogId, partition: RoomPartition, segments: SegmentStore): void {
    this.#partitions.set(log, { clearings: new Map([[log, partition.clearing]]), segments, partition })
  }

  remove(log: LogId): void {
    this.#partitions.delete(log)
    for (const place of this.#places) if (place.clearings.delete(log) && place.clearings.size === 0) this.#places.delete(place)
  }

  set freeMinBytes(bytes: number) {
    this.#freeMinBytes = bytes
  }

  start(): void {
    this.look()
  }

  async stop(): Promise<void> {
    this.#stopping = true
    this.#timer?.cancel()
    await this.#looking
  }

  warnings(): readonly string[] {
    return this.#isLosing ? ['disk space is low: the oldest messages are removed, read or not; enlarge the disk or reduce retention'] : []
  }

  /** Accounts for bytes about to be stored, and may trigger an early check. */
  took(bytes: number): void {
    this.#unseenBytes -= bytes
    if (this.#unseenBytes < 0 && this.#looking === undefined) this.look()
  }

  look(): void {
    if (this.#looking !== undefined || this.#stopping) return
    this.#timer?.cancel()
    this.#looking = this.#look().finally(() => {
      this.#looking = undefined
      if (!this.#stopping) this.#timer = this.#services.clock.after(this.#isShut ? SHUT_CHECK_MS : CHECK_MS, () => this.look())
    })
  }

  async #look(): Promise<void> {
    try {
      if ((await this.#missing()) > 0) await this.#services.alone(() => this.#makeRoom())
      else this.#claims.forget()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#services.logger.log('warn', `could not free disk space: ${messageOf(error)}`)
    }
  }

  /** Returns the free space shortfall, 0 or less if there is none. Also pauses or resumes appends. */
  async #missing(): Promise<number> {
    const { freeBytes, sizeBytes } = await this.#options.disk.space()
    this.#sizeBytes = sizeBytes
    const { roomIsMadeBelow, appendsWaitBelow } = diskLimits(sizeBytes, this.#freeMinBytes)
    this.#judge(freeBytes, appendsWaitBelow)
    if (roomIsMadeBelow === 0) return 0
    const tableBytes = this.#services.tableBytes()
    const headroom = HEADROOM_FACTOR * compactionHeadroom(sizeBytes, this.#freeMinBytes, tableBytes)
    const reserve = Math.min(tableBytes, COMPACTION_BYTES_MAX, sizeBytes / 4)
    const missing = Math.max(roomIsMadeBelow + reserve, headroom) - freeBytes
    const distance = missing > 0 ? freeBytes - appendsWaitBelow : -missing
    this.#unseenBytes = Math.max(UNSEEN_BYTES_MIN, distance / 2 / STORED_GROWTH)
    return missing
  }

  #judge(freeBytes: number, appendsWaitBelow: number): void {
    if (freeBytes < appendsWaitBelow && !this.#isShut) {
      this.#isShut = true
      this.#services.shut()
      this.#services.logger.log('warn', 'the disk is full: appends are paused until space is freed', { free: freeBytes })
    } else if (freeBytes >= appendsWaitBelow && this.#isShut) {
      this.#isShut = false
      this.#services.open()
    }
  }

  async #makeRoom(): Promise<void> {
    await this.#options.reclaimLog()
    const { claims, isNew } = await this.#claims.get()
    const places = await byAge([...this.#places, ...[...this.#partitions.values()].filter(({ partition }) => partition.isArchived)])
    // Cached holds overstate what is unread, so they justify only the light level.
    for (const effort of isNew ? [EFFORT.light, EFFORT.hard] : [EFFORT.light])
      for (const place of places) {
        await this.#clear(place, claims, effort)
        if (this.#stopping || (await this.#missing()) <= 0) return
      }
    // If archiving will free the space, apply backpressure instead of dropping messages.
    const isBehind = await this.#services.relieve(await this.#missing())
    if (isNew && !isBehind) await this.#giveUpOldest(claims)
  }

  /** Drops the oldest messages, but only if that can free enough: a disk filled by other programs is no reason to lose data. */
  async #giveUpOldest(claims: ClaimTable): Promise<void> {
    const missing = await this.#missing()
    if (missing <= 0 || missing > this.#heldBytes()) return
    // The budget exceeds the shortfall because messages keep arriving, and is finite because other programs may take the space.
    for (let left = missing * GIVEN_UP_MAX; left > 0 && !this.#stopping && (await this.#missing()) > 0; ) {
      const [oldest] = await byAge(this.#losing())
      const bytes = oldest === undefined ? 0 : await this.#clear(oldest, claims, EFFORT.last)
      if (bytes === 0) return
      left -= bytes
    }
  }

  /** Groups whose unread messages may be dropped. */
  #losing(): readonly RoomPlace[] {
    return [...this.#places, ...[...this.#partitions.values()].filter(({ partition }) => partition.mayLose)]
  }

  #heldBytes(): number {
    let bytes = this.#services.tableBytes()
    for (const { segments } of this.#losing()) bytes += segments?.pressure().bytes ?? 0
    return bytes
  }

  /** Purges until there is enough space or no progress; the last level takes a single step. Resolves with the bytes freed. */
  #clear(place: RoomPlace, claims: ClaimTable, effort: Effort): Promise<number> {
    return place.segments === undefined ? this.#clearTables(place, claims, effort) : this.#clearFiles(place, place.segments, claims, effort)
  }

  async #clearFiles(place: RoomPlace, segments: SegmentStore, claims: ClaimTable, effort: Effort): Promise<number> {
    const { givesUp } = effort
    let freed = 0
    for (let missing = await this.#missing(); missing > 0 && !this.#stopping; missing = await this.#missing()) {
      if (segments.pressure().holders.length === 0) await segments.beginFile?.()
      // Aim for twice the shortfall, because new messages need space too.
      const { freedBytes, holders } = segments.pressure(givesUp ? 0 : 2 * missing)
      let lost = 0
      for (const { log, through } of holders)
        lost +=
          (await place.clearings.get(log)?.run(claims, { through, bytes: ALL, movedBytesMax: this.#movedBytesMax(), ...effort }))?.lost ?? 0
      this.#tellLost(lost)
      await segments.reclaim()
      const step = segments.pressure().freedBytes - freedBytes
      freed += step
      if (step === 0 || givesUp) break
    }
    return freed
  }

  async #clearTables({ clearings }: RoomPlace, claims: ClaimTable, effort: Effort): Promise<number> {
    const missing = await this.#missing()
    if (missing <= 0) return 0
    const bytes = Math.max(missing, this.#services.tableBytes() * COMPACTED_PART)
    let freed = 0
    for (const [log, clearing] of clearings) {
      const removed = await clearing.run(claims, { through: ALL, bytes, movedBytesMax: this.#movedBytesMax(), ...effort })
      this.#tellLost(removed.lost)
      freed += removed.bytes
      if (removed.bytes > 0) await this.#services.compact(log)
    }
    return freed
  }

  #movedBytesMax(): number {
    let logs = 0
    for (const { clearings } of this.#places) logs += clearings.size
    return Math.min(MOVED_BYTES_MAX, (this.#sizeBytes * MOVED_PER_DISK) / logs)
  }

  #tellLost(records: number): void {
    if (records === 0) return
    if (!this.#isLosing) this.#services.logger.log('warn', 'disk space is low: unread messages were removed', { records })
    this.#lostAtMs = this.#services.clock.monotonic()
  }

  get #isLosing(): boolean {
    return this.#services.clock.monotonic() - this.#lostAtMs < LOSING_MS
  }
}

async function byAge(places: readonly RoomPlace[]): Promise<readonly RoomPlace[]> {
  const aged: { readonly place: RoomPlace; readonly ms: number }[] = []
  for (const place of places) {
    let ms = ALL
    for (const clearing of place.clearings.values()) ms = Math.min(ms, await clearing.oldestMs())
    if (ms < ALL) aged.push({ place, ms })
  }
  return aged.sort((a, b) => a.ms - b.ms).map(({ place }) => place)
}
