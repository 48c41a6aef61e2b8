// SPDX-License-Identifier: Apache-2.0
// Frees disk space when it runs low, by purging first the messages that no reader needs, and then the oldest of those that are only wanted:
// by a reader that is not durable, or in a topic with `unread = "delete"`. Owed messages stay, and their publishers are refused instead
// (unread/unread-monitor.ts). Appends pause only if purging cannot keep up.
//
// Wanted messages give way only to logs that could be purged in turn, never to queues or other data that purging cannot reclaim
// (D-1621). In a cluster, most of a log's voters must be short of space (D-1622).
//
// Among several tenants, those over their quota or share come first, and the others lose only messages that were read (D-2365).

import { poll } from '#base/async/poller'
import {
  backlogBytesMin,
  compactionHeadroom,
  diskLimits,
  metadataWaitsBelow,
  purgeMargin,
  relocationStep,
  SPACE_AMPLIFICATION,
} from '#base/disk-limits'
import { isPlatformError, messageOf } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import type { LogId } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { LogPurger, PurgeGoal } from '../log/maintenance/log-purger.ts'
import type { DiskState } from '../log/maintenance/queue-log-cleaner.ts'
import type { SegmentStore } from '../log/maintenance/segment-retention.ts'
import { COMPACTED_FRACTION, type UnreadMonitor } from '../unread/unread-monitor.ts'
import { GarbageCompactor, type GarbageCompactorDeps } from './garbage-compactor.ts'
import { QueueBudget } from './queue-budget.ts'

const CHECK_MS = 1_000
/** Check interval while appends are paused. */
const PAUSED_CHECK_MS = 50
const MIB = 1024 * 1024
/** Minimum bytes appended between two early disk checks. */
const CHECK_BYTES_MIN = 4 * MIB
/** Cap on the space reserved for compaction, which rewrites data before it frees any. */
const COMPACTION_BYTES_MAX = 1024 * MIB
/** Purging aims for this multiple of the compaction headroom, so that blocked publishers are released. */
const HEADROOM_FACTOR = 1.2
/**
 * Escalating purge levels. Wanted records are relocated out of a file if they make up at most `movedFraction`; the last level drops the
 * rest, and beside a refused backlog also those that were relocated. The first two treat long-lived topics as wanted.
 */
const EFFORT = Object.freeze({
  light: { movedFraction: 1 / 4, movesOwed: false, dropsWanted: false, sparesLongLived: true },
  isolating: { movedFraction: 1 / 4, movesOwed: true, dropsWanted: false, sparesLongLived: true },
  hard: { movedFraction: 3 / 4, movesOwed: true, dropsWanted: false },
  last: { movedFraction: 3 / 4, movesOwed: true, dropsWanted: true },
  besideBacklog: { movedFraction: 3 / 4, movesOwed: true, dropsWanted: true, movedBytesMax: 0 },
})
type Effort = (typeof EFFORT)[keyof typeof EFFORT]
/** Limits on the relocated bytes that are only wanted: per log, and as a fraction of the disk for all logs. */
const MOVED_BYTES_MAX = 64 * MIB
const MOVED_PER_DISK = 1 / 4
/** One check drops wanted messages up to this multiple of the shortfall that droppable logs have caused. */
const DROP_FACTOR_MAX = 2
/** With their index and topic rows, small records take up to this multiple of their size. */
const GROWTH_FACTOR_MAX = 8
/** A shortage is over once this multiple of the purge margin is to spare, which is more than dropping a file frees. */
const AMPLE_MARGINS = 2
/** How long the loss warning stays active. Continued losses are logged only once. */
const LOSS_WARNING_MS = 600_000
/** How long the read messages of other tenants are spared while nothing can be dropped from those that have too much. */
const SPARE_MS = 10_000
/** How long appends wait for a relocation that makes no progress, for example because the readers are unknown. */
const COPY_WAIT_MS_MAX = 10_000
const ALL = Number.POSITIVE_INFINITY

/** How many bytes of the key-value store one step should free, and how many its tenant has too much. */
interface DropBounds {
  readonly wanted: number
  readonly excess: number
}
const UNBOUNDED: DropBounds = { wanted: ALL, excess: ALL }

export interface DiskSpaceOptions {
  readonly disk: Pick<Disk, 'space'>
  /** limits.disk_free_min. */
  readonly freeMinBytes: number
  /** limits.disk_queue_max. */
  readonly queueBytesMax: number
  /** Frees unneeded write-ahead log files. */
  readonly reclaimLog: () => Promise<void>
}

export type Purger = Pick<LogPurger, 'oldestMs' | 'run'>

/** A partition's future consumers are unknown, so all its messages count as wanted. */
export interface PurgeablePartition {
  readonly purger: Purger
  /** Whether its messages may be dropped to free space. */
  readonly mayLose: boolean
  /** Its removable records are all archived. */
  readonly isArchived: boolean
  /** Its oldest records are in the key-value store, so deleting a file would not free them. */
  readonly isOldestInline: boolean
}

/** Logs whose space is reclaimed together. */
export interface PurgeGroup {
  /** By log. */
  readonly purgers: ReadonlyMap<LogId, Purger>
  /** Files of type segment; absent where the records are in the key-value store. */
  readonly segments?: SegmentStore
  readonly partition?: PurgeablePartition
}

export interface DiskSpaceDeps extends GarbageCompactorDeps {
  readonly logger: Logger
  readonly unread: () => Pick<UnreadMonitor, 'outlook' | 'assess' | 'hasten' | 'takeCompactable' | 'refused'>
  readonly tenantOf: (log: LogId) => TenantId | undefined
  /** Runs work under the maintenance lock. */
  readonly runExclusive: <Result>(work: () => Promise<Result>) => Promise<Result>
  /** Bytes of the key-value store on the disk. */
  readonly tableBytes: () => number
  readonly removeObsoleteFiles: () => Promise<void>
  /** The size of the records, and of the files, of all local queue logs. */
  readonly queueUsage: () => { readonly storedBytes: number; readonly fileBytes: number }
  /** Whether the log's other replicas allow this one to drop wanted messages. */
  readonly mayDrop: (log: LogId) => boolean
  /** The tenants whose wanted messages may be dropped, and by how much they exceed their part. Undefined if that goes for all. */
  readonly excessBytes: () => ReadonlyMap<TenantId, number> | undefined
  /** Starts to advance the followers' retained marks, beyond which nothing can be purged. */
  readonly advanceMarks: () => void
  /** Flushes the archive backlog. Resolves with whether that, or cleaning the queue logs, may still free `missingBytes`. */
  readonly relieve: (missingBytes: number) => Promise<boolean>
  readonly pause: () => void
  readonly resume: () => void
}

export class SpaceReclaimer {
  readonly queueBudget: QueueBudget
  readonly #options: DiskSpaceOptions
  readonly #deps: DiskSpaceDeps
  readonly #garbage: GarbageCompactor
  readonly #groups = new Set<PurgeGroup & { readonly purgers: Map<LogId, Purger> }>()
  readonly #rocksdbStripes = new Map<TenantId | undefined, { readonly purgers: Map<LogId, Purger> }>()
  readonly #partitions = new Map<LogId, Required<PurgeGroup>>()
  /** Each log's stored bytes when the disk last had enough space, or when it was opened. */
  readonly #levels = new Map<LogId, number>()
  #freeMinBytes: number
  #bytesUntilCheck = CHECK_BYTES_MIN
  #sizeBytes = 0
  #freeBytes = 0
  /** Since when appends wait for a relocation that has freed no file. */
  #stalledCopySinceMs: number | undefined
  #timer: Timer | undefined
  #checking: Promise<void> | undefined
  #isLow = false
  #isShort = false
  #isFull = false
  #isPaused = false
  #stopping = false
  /** When wanted messages were last removed. */
  #lostAtMs = Number.NEGATIVE_INFINITY
  /** Since when the disk is low without anything being dropped. */
  #stalledSinceMs: number | undefined

  constructor(options: DiskSpaceOptions, deps: DiskSpaceDeps) {
    this.#options = options
    this.#deps = deps
    this.#garbage = new GarbageCompactor(deps)
    this.#freeMinBytes = options.freeMinBytes
    this.queueBudget = new QueueBudget(options.queueBytesMax, deps.logger)
  }

  /** Logs that share segment files are merged into one group, and so are a tenant's rocksdb stripes. */
  add({ purgers, segments }: PurgeGroup, areStripes = false): void {
    const shared = segments && [...this.#groups].find((group) => group.segments === segments)
    const tenant = this.#tenantOf({ purgers })
    const stripes = areStripes && !segments ? (this.#rocksdbStripes.get(tenant) ?? { purgers: new Map() }) : undefined
    if (stripes !== undefined) this.#rocksdbStripes.set(tenant, stripes)
    const group = shared ?? stripes ?? { purgers: new Map(), ...(segments && { segments }) }
    for (const [log, purger] of purgers) group.purgers.set(log, purger)
    if (group.purgers.size > 0) this.#groups.add(group)
    this.#recordLevels(purgers.keys())
  }

  addPartition(log: LogId, partition: PurgeablePartition, segments: SegmentStore): void {
    this.#partitions.set(log, { purgers: new Map([[log, partition.purger]]), segments, partition })
    this.#recordLevels([log])
  }

  remove(log: LogId): void {
    this.#partitions.delete(log)
    this.#levels.delete(log)
    this.#garbage.forget(log)
    for (const group of this.#groups) if (group.purgers.delete(log) && group.purgers.size === 0) this.#groups.delete(group)
    for (const [tenant, { purgers }] of this.#rocksdbStripes) if (purgers.size === 0) this.#rocksdbStripes.delete(tenant)
  }

  setLimits(freeMinBytes: number, queueBytesMax: number): void {
    this.#freeMinBytes = freeMinBytes
    this.queueBudget.bytesMax = queueBytesMax
  }

  get freeMinBytes(): number {
    return this.#freeMinBytes
  }

  /** The size of the log files that purging can delete, and of all others. */
  get fileBytes(): { readonly purgeable: number; readonly other: number } {
    const bytes = { purgeable: 0, other: this.#deps.queueUsage().fileBytes }
    for (const { segments, partition } of [...this.#groups, ...this.#partitions.values()] as readonly PurgeGroup[])
      bytes[partition === undefined || partition.mayLose || partition.isArchived ? 'purgeable' : 'other'] += segments?.pressure().bytes ?? 0
    return bytes
  }

  /** As of the last check. */
  get state(): DiskState {
    if (this.#isFull) return 'full'
    return this.#isLow ? 'low' : 'normal'
  }

  /** Whether purging the messages that were read has failed to free enough, and the disk has not had ample space since. */
  get isShort(): boolean {
    return this.#isShort
  }

  start(): void {
    this.#recordLevels(this.#levels.keys())
    this.check()
  }

  async stop(): Promise<void> {
    this.#stopping = true
    this.#timer?.cancel()
    await this.#checking
  }

  warnings(): readonly string[] {
    const losers = 'clean sessions and topics with unread = "delete" lose their oldest unread messages'
    return this.#isLosing ? [`disk space is low: ${losers}; enlarge the disk or reduce retention`] : []
  }

  /** Accounts for bytes about to be stored, and may trigger an early check. */
  onAppend(bytes: number): void {
    this.#bytesUntilCheck -= bytes
    if (this.#bytesUntilCheck < 0 && this.#checking === undefined) this.check()
  }

  check(): void {
    if (this.#checking !== undefined || this.#stopping) return
    this.#timer?.cancel()
    this.#checking = this.#check().finally(() => {
      this.#checking = undefined
      if (!this.#stopping) this.#timer = poll(this.#deps.clock, this.#isPaused ? PAUSED_CHECK_MS : CHECK_MS, () => this.check())
    })
  }

  async #check(): Promise<void> {
    try {
      this.#isLow = (await this.#shortfall()) > 0
      if (this.#isLow) await this.#freeSpace()
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#deps.logger.log('warn', `could not free disk space: ${messageOf(error)}`)
    }
  }

  /** Returns the free space shortfall, 0 or less if there is none. Also pauses or resumes appends and queues. */
  async #shortfall(): Promise<number> {
    const { freeBytes, sizeBytes } = await this.#options.disk.space()
    this.#sizeBytes = sizeBytes
    const { appendsWaitBelow } = diskLimits(sizeBytes, this.#freeMinBytes)
    this.#freeBytes = freeBytes
    this.#updateBackpressure(freeBytes, appendsWaitBelow)
    const missing = this.#target() - freeBytes
    if (missing <= 0) this.#recordLevels(this.#levels.keys())
    this.#stalledSinceMs = missing <= 0 ? undefined : (this.#stalledSinceMs ?? this.#deps.clock.monotonic())
    if (-missing > AMPLE_MARGINS * purgeMargin(sizeBytes)) this.#isShort = false
    const isContended = this.#isShort && (missing > 0 || this.#isLosing)
    const queueRoom = this.queueBudget.update(this.#deps.queueUsage().storedBytes, sizeBytes, isContended)
    const distance = (missing > 0 ? freeBytes - appendsWaitBelow : -missing) / 2 / SPACE_AMPLIFICATION
    this.#bytesUntilCheck = Math.max(CHECK_BYTES_MIN, queueRoom < 0 ? distance : Math.min(distance, queueRoom))
    return missing
  }

  /** The free space below which purging starts. It includes the space to relocate owed records, but leaves half the room to the others. */
  #target(): number {
    const { owedBytes = 0, roomBytes = 0, floorBytes = 0, tableBytes = 0, mayCopy = false } = this.#deps.unread().outlook ?? {}
    const wanted = this.#freeBytesWanted(Math.max(this.#deps.tableBytes(), owedBytes > 0 && mayCopy ? tableBytes : 0))
    if (wanted === 0 || owedBytes === 0) return wanted
    return Math.max(mayCopy ? floorBytes : 0, wanted - owedBytes, Math.min(wanted, floorBytes + Math.max(0, roomBytes) / 2))
  }

  #freeBytesWanted(tableBytes: number): number {
    const { reclaimBelow } = diskLimits(this.#sizeBytes, this.#freeMinBytes)
    if (reclaimBelow === 0) return 0
    const headroom = HEADROOM_FACTOR * compactionHeadroom(this.#sizeBytes, this.#freeMinBytes, tableBytes)
    return Math.max(reclaimBelow + Math.min(tableBytes, COMPACTION_BYTES_MAX, this.#sizeBytes / 4), headroom)
  }

  #recordLevels(logs: Iterable<LogId>): void {
    for (const log of logs) this.#levels.set(log, this.#deps.storedBytesOf(log))
  }

  #updateBackpressure(freeBytes: number, appendsWaitBelow: number): void {
    const isFull = freeBytes < appendsWaitBelow
    if (isFull && !this.#isFull)
      this.#deps.logger.log('warn', 'the disk is full: appends are paused until space is freed', { free: freeBytes })
    this.#isFull = isFull
    // New history must not take the space that the owed records before it need for their relocation.
    const isCopyAtRisk =
      freeBytes < (this.#deps.unread().outlook?.floorBytes ?? 0) && [...this.#groups].some((group) => this.#isWorthCopying(group))
    const nowMs = this.#deps.clock.monotonic()
    this.#stalledCopySinceMs = isCopyAtRisk ? (this.#stalledCopySinceMs ?? nowMs) : undefined
    const mustPause = isFull || nowMs < (this.#stalledCopySinceMs ?? Number.NEGATIVE_INFINITY) + COPY_WAIT_MS_MAX
    if (mustPause === this.#isPaused) return
    this.#isPaused = mustPause
    if (mustPause) this.#deps.pause()
    else this.#deps.resume()
  }

  /** Surveys wait for the metadata, so they run between the steps that hold the maintenance lock. */
  async #freeSpace(): Promise<void> {
    const { unread, runExclusive, advanceMarks, compact } = this.#deps
    advanceMarks()
    await unread().assess()
    const isFreed = await runExclusive(async () => {
      await this.#options.reclaimLog()
      await this.#deps.removeObsoleteFiles()
      for (const log of unread().takeCompactable(this.#isAtFloor)) await compact(log)
      const inlineLogs = [...this.#groups].flatMap(({ segments, purgers }) => (segments === undefined ? [...purgers.keys()] : []))
      await this.#garbage.run(inlineLogs, { freeBytes: this.#freeBytes, sizeBytes: this.#sizeBytes })
      return await this.#purgeRead([EFFORT.light, EFFORT.isolating])
    })
    // An old survey overstates what is needed, so it justifies only the light levels.
    if (isFreed || !(await unread().hasten())) return
    await runExclusive(async () => {
      if (await this.#purgeRead([EFFORT.light, EFFORT.isolating, EFFORT.hard])) return
      this.#isShort = true
      // If archiving will free the space, apply backpressure instead of dropping messages.
      if (!(await this.#deps.relieve(await this.#shortfall()))) await this.#dropOldest()
    })
  }

  /** Purges the messages that no reader needs. Resolves with whether nothing more is to be done. */
  async #purgeRead(efforts: readonly Effort[]): Promise<boolean> {
    const groups = await byAge([...this.#groups, ...[...this.#partitions.values()].filter(({ partition }) => partition.isArchived)])
    const excess = this.#deps.excessBytes()
    const isOver = (group: PurgeGroup): boolean => this.#excessOf(group, excess) > 0
    // The others wait only as long as dropping from the tenants with too much can still help.
    const isStalled = this.#deps.clock.monotonic() - (this.#stalledSinceMs ?? ALL) >= SPARE_MS
    const sparesOthers = !isStalled && this.#losableGroups().some((group) => isOver(group) && this.#hasUnowed(group))
    for (const part of [groups.filter(isOver), sparesOthers ? [] : groups.filter((group) => !isOver(group))])
      for (const effort of efforts)
        for (const group of part) {
          await this.#purge(group, effort)
          if (this.#stopping) return true
          if ((await this.#shortfall()) > 0) continue
          this.#isShort &&= this.#isLosing
          return true
        }
    return false
  }

  /** Whether a group may have anything to delete. */
  #hasUnowed({ purgers }: PurgeGroup): boolean {
    const findings = this.#deps.unread().outlook?.findings
    return [...purgers.keys()].some((log) => findings?.get(log)?.isAllOwed !== true)
  }

  /** Drops the oldest wanted messages, but only if that can free enough: a disk filled by other programs is no reason to lose data. */
  async #dropOldest(): Promise<void> {
    const { owedBytes = 0, transientBytes = 0 } = this.#deps.unread().outlook ?? {}
    const missing = (await this.#shortfall()) - Math.min(owedBytes, transientBytes)
    const { droppableBytes, causedBytes } = this.#attribute(missing, owedBytes)
    if (missing <= 0 || missing > droppableBytes) return
    const exhausted = new Set<PurgeGroup>()
    const [effort, budget] = this.#hasRefusedBacklog ? [EFFORT.besideBacklog, missing] : [EFFORT.last, causedBytes]
    // The budget exceeds the shortfall because messages keep arriving, and is finite because other programs may take the space.
    for (let left = budget * DROP_FACTOR_MAX; left > 0 && !this.#stopping && (await this.#shortfall()) > 0; ) {
      const excess = this.#deps.excessBytes()
      const over = await byAge(this.#droppableGroups().filter((group) => this.#excessOf(group, excess) > 0 && !exhausted.has(group)))
      // The oldest group of the tenant with the largest excess.
      const most = over.reduce((bytes, group) => Math.max(bytes, this.#excessOf(group, excess)), 0)
      const oldest = over.find((group) => this.#excessOf(group, excess) === most)
      if (oldest === undefined) return
      const bytes = await this.#purge(oldest, effort, { wanted: left, excess: most })
      if (bytes === 0) exhausted.add(oldest)
      else this.#stalledSinceMs = undefined
      left -= bytes
    }
  }

  /** The room that a refused backlog has left to other publishers includes all wanted and deleted records, so these must really go. */
  get #hasRefusedBacklog(): boolean {
    return this.#deps.unread().refused.some(({ isPartitioned }) => !isPartitioned)
  }

  /** Whether those other publishers are paused, or about to be. */
  get #isAtFloor(): boolean {
    return this.#hasRefusedBacklog && this.#freeBytes < (this.#deps.unread().outlook?.floorBytes ?? 0) + backlogBytesMin(this.#sizeBytes)
  }

  #tenantOf({ purgers }: PurgeGroup): TenantId | undefined {
    const [log] = purgers.keys()
    return log === undefined ? undefined : this.#deps.tenantOf(log)
  }

  #excessOf(group: PurgeGroup, excess: ReadonlyMap<TenantId | undefined, number> | undefined): number {
    return excess === undefined ? ALL : (excess.get(this.#tenantOf(group)) ?? 0)
  }

  /** Groups of a kind that may lose wanted messages. */
  #losableGroups(): readonly PurgeGroup[] {
    return [...this.#groups, ...[...this.#partitions.values()].filter(({ partition }) => partition.mayLose)]
  }

  /** Groups whose wanted messages may be dropped. */
  #droppableGroups(): readonly PurgeGroup[] {
    return this.#losableGroups().filter(({ purgers }) => [...purgers.keys()].every(this.#deps.mayDrop))
  }

  /**
   * Finds the most that dropping could free, and the part of the shortfall for which the droppable logs answer. That is what would be
   * missing without the node's other data, or else their growth since the disk last had enough space, if it explains the shortfall.
   */
  #attribute(missing: number, owedBytes: number): { readonly droppableBytes: number; readonly causedBytes: number } {
    const droppable = new Set(this.#droppableGroups())
    const own = { fileBytes: 0, inlineBytes: 0, grownBytes: 0 }
    let otherFileBytes = this.#deps.queueUsage().fileBytes
    for (const group of [...this.#groups, ...this.#partitions.values()]) {
      const fileBytes = group.segments?.pressure().bytes ?? 0
      if (!droppable.has(group)) {
        otherFileBytes += fileBytes
        continue
      }
      let storedBytes = 0
      for (const log of group.purgers.keys()) {
        storedBytes += this.#deps.storedBytesOf(log)
        own.grownBytes -= this.#levels.get(log) ?? 0
      }
      own.grownBytes += storedBytes
      own.fileBytes += fileBytes
      own.inlineBytes += Math.max(0, storedBytes - fileBytes)
    }
    const tableBytes = this.#deps.tableBytes()
    const ownTableBytes = Math.min(tableBytes, own.inlineBytes)
    const otherTableCost = tableBytes - ownTableBytes + this.#freeBytesWanted(tableBytes) - this.#freeBytesWanted(ownTableBytes)
    // The first half of the margin is left to queues, whose publishers are blocked within it.
    const isGrowthTheCause = missing > purgeMargin(this.#sizeBytes) / 2 && own.grownBytes * GROWTH_FACTOR_MAX > missing
    // Smaller tables also need less headroom for their compaction.
    const keptTableBytes = tableBytes - Math.max(0, ownTableBytes - owedBytes)
    return {
      droppableBytes: tableBytes + own.fileBytes - owedBytes + this.#freeBytesWanted(tableBytes) - this.#freeBytesWanted(keptTableBytes),
      causedBytes: Math.max(missing - otherFileBytes - otherTableCost, isGrowthTheCause ? Math.min(missing, own.grownBytes) : 0),
    }
  }

  /** Purges until there is enough space or no progress; the last level takes a single step. Resolves with the bytes freed. */
  async #purge(group: PurgeGroup, effort: Effort, bounds = UNBOUNDED): Promise<number> {
    const { segments } = group
    if (segments === undefined || group.partition?.isOldestInline === true) return await this.#purgeTables(group, effort, bounds)
    const isCopying = effort.movesOwed && this.#isWorthCopying(group)
    const movesOwed = isCopying || (effort.movesOwed && this.#copyBytesOf(group) === 0)
    return await this.#purgeFiles(group, segments, { ...effort, movesOwed }, isCopying)
  }

  #copyBytesOf({ purgers }: PurgeGroup): number {
    const { copyBytes } = this.#deps.unread().outlook ?? {}
    return [...purgers.keys()].reduce((sum, log) => sum + (copyBytes?.get(log) ?? 0), 0)
  }

  /** Whether a group's files have history behind their owed records, and the disk can take the copy. */
  #isWorthCopying(group: PurgeGroup): boolean {
    const [size, owedBytes] = [this.#sizeBytes, this.#copyBytesOf(group)]
    if (owedBytes === 0) return false
    // A follower can be filled beyond the point at which appends pause, and only the copy frees it again.
    const hasSpace = this.#freeBytes >= metadataWaitsBelow(size) + relocationStep(size, owedBytes)
    const hasRoom = this.#deps.unread().outlook?.mayCopy === true || owedBytes < backlogBytesMin(size)
    return hasSpace && hasRoom && (group.segments?.pressure().bytes ?? 0) - owedBytes >= backlogBytesMin(size)
  }

  async #purgeFiles(
    group: PurgeGroup,
    segments: SegmentStore,
    effort: Omit<PurgeGoal, 'through' | 'bytes' | 'movedBytesMax'>,
    isCopying: boolean,
  ): Promise<number> {
    const purgeThrough = async (log: LogId, through: number): Promise<void> =>
      this.#reportLoss((await group.purgers.get(log)?.run({ ...this.#goalOf(log), through, bytes: ALL, ...effort }))?.lost ?? 0)
    // A log whose relocated records were released, or must go, need not pin a file.
    for (const log of group.purgers.keys())
      if ('movedBytesMax' in effort || this.#goalOf(log).findings?.released.length) await purgeThrough(log, 0)
    let freed = 0
    for (let missing = await this.#shortfall(); missing > 0 && !this.#stopping; missing = await this.#shortfall()) {
      if (segments.pressure().holders.length === 0) await segments.beginFile?.()
      // Aim for twice the shortfall, because new messages need space too.
      const { freedBytes, holders } = segments.pressure(effort.dropsWanted || isCopying ? 0 : 2 * missing)
      for (const { log, through } of holders) await purgeThrough(log, through)
      await segments.reclaim(true)
      const step = segments.pressure().freedBytes - freedBytes
      if (step > 0) this.#stalledCopySinceMs = undefined
      freed += step
      if (step === 0 || effort.dropsWanted) break
    }
    return freed
  }

  async #purgeTables({ purgers }: PurgeGroup, effort: Effort, bounds: DropBounds): Promise<number> {
    const missing = await this.#shortfall()
    if (missing <= 0) return 0
    const bytes = Math.max(Math.min(missing, bounds.wanted), this.#deps.tableBytes() * COMPACTED_FRACTION)
    let freed = 0
    for (const [log, purger] of purgers) {
      const goal = { ...this.#goalOf(log), through: ALL, bytes: Math.min(bytes, bounds.excess - freed), ...effort }
      if (goal.bytes <= 0) break
      const removed = await purger.run(goal)
      this.#reportLoss(removed.lost)
      freed += removed.bytes
      if (removed.bytes > 0) await this.#deps.compact(log)
    }
    return freed
  }

  #goalOf(log: LogId): Pick<PurgeGoal, 'movedBytesMax' | 'findings'> {
    return { movedBytesMax: this.#movedBytesMax(), findings: this.#deps.unread().outlook?.findings.get(log) }
  }

  #movedBytesMax(): number {
    let logs = 0
    for (const { purgers } of this.#groups) logs += purgers.size
    return Math.min(MOVED_BYTES_MAX, (this.#sizeBytes * MOVED_PER_DISK) / logs)
  }

  #reportLoss(records: number): void {
    if (records === 0) return
    if (!this.#isLosing)
      this.#deps.logger.log('warn', 'disk space is low: unread messages that no durable reader is owed were removed', { records })
    this.#lostAtMs = this.#deps.clock.monotonic()
  }

  get #isLosing(): boolean {
    return this.#deps.clock.monotonic() - this.#lostAtMs < LOSS_WARNING_MS
  }
}

async function byAge(groups: readonly PurgeGroup[]): Promise<readonly PurgeGroup[]> {
  const aged: { readonly place: PurgeGroup; readonly ms: number }[] = []
  for (const group of groups) {
    let ms = ALL
    for (const purger of group.purgers.values()) ms = Math.min(ms, await purger.oldestMs())
    if (ms < ALL) aged.push({ place: group, ms })
  }
  return aged.sort((a, b) => a.ms - b.ms).map(({ place: group }) => group)
}
