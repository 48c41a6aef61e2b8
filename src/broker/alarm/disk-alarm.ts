// SPDX-License-Identifier: Apache-2.0
// Pauses publishers while the disk is nearly full: a full disk would also stall the consumers, whose progress frees space.

import type { Alarms } from '#base/alarms'
import { poll } from '#base/async/poller'
import { formatSize } from '#base/config/text/size'
import { compactionHeadroom, diskLimits, metadataWaitsBelow } from '#base/disk-limits'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { Disk, DiskSpace } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import { FullDisk } from './full-disk.ts'
import { type PausedPublisher, PublisherHold } from './publisher-hold.ts'

const MIB = 1024 * 1024
const CHECK_MS = 1_000
/** Polls faster during an alarm, so that publishers resume promptly. */
const RAISED_CHECK_MS = 100
/**
 * While RocksDB has tables, the next check comes before publishers can have used up the margin at this rate. Once they have overrun
 * the compaction headroom, deleting messages frees nothing. A stored byte counts twice, since it also raises the minimum.
 */
const MARGIN_BYTES_PER_MS = MIB
const CHECK_MS_MIN = 20
/** Hysteresis: the alarm clears this part of `limits.disk_free_min` above the minimum. */
const CLEAR_PART = 0.1

export class DiskAlarm {
  readonly full: FullDisk
  readonly #clock: Clock
  readonly #disk: Pick<Disk, 'space'>
  readonly #logger: Logger
  readonly #alarms: Pick<Alarms, 'report'>
  readonly #hold = new PublisherHold()
  readonly #hasReplicas: boolean
  readonly #tableBytes: () => number
  #freeMinBytes: number
  /** As of the last check. */
  #freeBytes = 0
  #watermarkBytes: number | undefined
  #checkMs = CHECK_MS
  #timer: Timer | undefined
  #isRunning = false

  /**
   * `freeMinBytes`: 0 disables the alarm, and Infinity derives the limit from the disk size. `hasReplicas`: subscribers read from
   * replicas stored on this node.
   */
  constructor(
    clock: Clock,
    disk: Pick<Disk, 'space'>,
    logger: Logger,
    alarms: Pick<Alarms, 'report'>,
    freeMinBytes: number,
    hasReplicas: boolean,
    tableBytes: () => number,
  ) {
    this.#tableBytes = tableBytes
    this.#hasReplicas = hasReplicas
    this.full = new FullDisk(clock, logger)
    this.#clock = clock
    this.#disk = disk
    this.#logger = logger
    this.#alarms = alarms
    this.#freeMinBytes = freeMinBytes
  }

  get raised(): boolean {
    return this.#hold.raised
  }

  /** The effective minimum of free space; undefined until the disk has been measured. */
  get watermarkBytes(): number | undefined {
    return this.#watermarkBytes
  }

  get #alarmMessage(): string | undefined {
    const advice = 'free space, or enlarge the disk'
    const full = this.full.isFull ? 'the disk is full: clients cannot connect until space is freed' : undefined
    if (!this.raised) return full && `${full}; ${advice}`
    const free = formatSize(Math.floor(this.#freeBytes / MIB) * MIB)
    const consequence = full === undefined ? '' : ', and clients cannot connect'
    return `the disk is nearly full (${free} free): publishers are paused${consequence}; ${advice}`
  }

  set freeMinBytes(bytes: number) {
    this.#freeMinBytes = bytes
  }

  /** Resolves after the first check. */
  async start(): Promise<void> {
    this.#isRunning = true
    await this.#check()
  }

  stop(): void {
    this.#isRunning = false
    this.#timer?.cancel()
  }

  /** Registers a paused publisher, which resumes when the alarm clears. */
  wait(publisher: PausedPublisher): void {
    this.#hold.wait(publisher)
  }

  forget(publisher: PausedPublisher): void {
    this.#hold.forget(publisher)
  }

  async #check(): Promise<void> {
    try {
      // Read first, because the store may close during the await.
      const tableBytes = this.#tableBytes()
      this.#update(await this.#disk.space(), tableBytes)
    } catch (error) {
      // Not fatal: failing writes report their own errors.
      if (!isPlatformError(error)) throw error
      this.#logger.log('warn', `the free space of the disk is unknown: ${messageOf(error)}`)
    }
    if (this.#isRunning)
      this.#timer = poll(this.#clock, this.raised || this.full.isFull ? RAISED_CHECK_MS : this.#checkMs, () => void this.#check())
  }

  #update({ freeBytes, sizeBytes }: DiskSpace, tableBytes: number): void {
    const { publishersWaitBelow, replicationWaitsBelow } = diskLimits(sizeBytes, this.#freeMinBytes)
    const minimum = Math.max(publishersWaitBelow, compactionHeadroom(sizeBytes, this.#freeMinBytes, tableBytes))
    this.#freeBytes = freeBytes
    this.#watermarkBytes = Math.ceil(minimum)
    const marginMs = tableBytes === 0 ? CHECK_MS : Math.floor((freeBytes - minimum) / MARGIN_BYTES_PER_MS)
    this.#checkMs = Math.max(CHECK_MS_MIN, Math.min(CHECK_MS, marginMs))
    this.full.update(freeBytes >= Math.max(metadataWaitsBelow(sizeBytes), this.#hasReplicas ? replicationWaitsBelow : 0))
    if (!this.raised && freeBytes < minimum) {
      this.#hold.raise()
      this.#logger.log('error', 'the disk is nearly full: publishers are paused', {
        free: freeBytes,
        minimum,
      })
    } else if (this.raised && freeBytes >= minimum + publishersWaitBelow * CLEAR_PART) {
      this.#logger.log('info', 'disk alarm cleared: publishers resume', { free: freeBytes })
      this.#hold.clear()
    }
    this.#alarms.report('disk', this.#alarmMessage)
  }
}
