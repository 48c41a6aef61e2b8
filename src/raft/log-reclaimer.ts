// SPDX-License-Identifier: Apache-2.0
// Bounds the size of a log store: the groups that pin its oldest segments persist their state and compact their logs. Runs concurrently
// with writes and never blocks them.
import { ignoreFailure, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { Logger } from '#base/port/logger'
import type { Probe } from '#base/port/probe'
import type { GroupId, LogIndex } from './core/message.ts'
import type { LogStore } from './log-store.ts'

/** A group as its reclaimer sees it. */
export interface CompactingGroup {
  /** The snapshot bytes sent to replicas that have not caught up yet. */
  readonly catchUpBytes: number
  /**
   * Makes the state durable and drops the log up to it; resolves when the store knows the new start. Entries after `required` may stay.
   * With `sparesCatchUps`, so do those that the receiver of a snapshot still needs.
   */
  compact(required?: LogIndex, sparesCatchUps?: boolean): Promise<void>
}

export interface LogReclaimerOptions {
  /** The store size that triggers a reclaim. */
  readonly bytesMax: number
  readonly disk: Pick<Disk, 'space'>
  readonly group: (id: GroupId) => CompactingGroup | undefined
  readonly crash: (reason: Error) => void
}

/** The size is checked after each `bytesMax / CHECKS_PER_LIMIT` bytes written. */
const CHECKS_PER_LIMIT = 16
/** For replicas that catch up, the store may exceed its limit by this part of the free disk space. */
const HELD_PART_OF_FREE = 1 / 4

export class LogReclaimer {
  readonly #store: LogStore
  readonly #logger: Logger
  readonly #probe: Probe
  readonly #options: LogReclaimerOptions
  #uncheckedBytes = 0
  #running: Promise<void> | undefined
  #stopped = false

  constructor(store: LogStore, logger: Logger, probe: Probe, options: LogReclaimerOptions) {
    this.#store = store
    this.#logger = logger
    this.#probe = probe
    this.#options = options
  }

  /** Must be called after every write. */
  onWritten(bytes: number): void {
    this.#uncheckedBytes += bytes
    if (this.#uncheckedBytes >= this.#options.bytesMax / CHECKS_PER_LIMIT) this.check()
  }

  /** Begins to reclaim when the store is over its limit. */
  check(): void {
    if (this.#running !== undefined || this.#stopped) return
    this.#uncheckedBytes = 0
    const pressure = this.#store.pressure()
    if (pressure.bytes <= this.#options.bytesMax) return
    this.#probe.reached('raft.log.reclaim')
    this.#begin(this.#reclaimExcess(pressure.bytes - this.#options.bytesMax))
  }

  /** Reclaims as much as possible, regardless of the store's size. If `isUrgent`, a snapshot may have to be repeated for it. */
  async reclaim(isUrgent = false): Promise<void> {
    await this.#running
    if (this.#stopped) return
    this.#begin(this.#reclaimAll(isUrgent))
    await this.#running
  }

  /** Resolves when the running reclaim is done, so that no removed group is still compacting. */
  async idle(): Promise<void> {
    await this.#running
  }

  /** Starts no further reclaim, and waits for the running one. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#running
  }

  #begin(work: Promise<void>): void {
    this.#running = work.then(
      () => {
        this.#running = undefined
      },
      (error: unknown) => this.#options.crash(reclaimError(error)),
    )
  }

  async #reclaimExcess(excessBytes: number): Promise<void> {
    const { bytesMax, disk } = this.#options
    await this.#reclaim(false, excessBytes)
    const leftBytes = this.#store.pressure().bytes - bytesMax
    if (leftBytes <= 0) return
    if (!this.#store.pressure(leftBytes).holders.some(({ group }) => this.#isCatchingUp(group))) return
    const freeBytes = (await disk.space().catch(ignoreFailure))?.freeBytes ?? 0
    if (leftBytes > HELD_PART_OF_FREE * freeBytes) await this.#reclaim(true, leftBytes)
  }

  #isCatchingUp(group: GroupId): boolean {
    return (this.#options.group(group)?.catchUpBytes ?? 0) > 0
  }

  async #reclaimAll(isUrgent: boolean): Promise<void> {
    for (let before = Number.NEGATIVE_INFINITY; this.#store.pressure().holders.length > 0; ) {
      const { freedBytes } = this.#store.pressure()
      if (freedBytes <= before) return
      before = freedBytes
      await this.#reclaim(isUrgent)
    }
  }

  /** Without `excessBytes`, the holders of the oldest segment compact as far as they can. */
  async #reclaim(isUrgent: boolean, excessBytes = 0): Promise<void> {
    const { bytes: before, holders } = this.#store.pressure(excessBytes)
    const catchingUp = isUrgent ? holders.filter(({ group }) => this.#isCatchingUp(group)) : []
    // A group that is not running keeps its log: data is dropped only by an explicit deletion.
    // The others compact together, so that thousands of them share their fsyncs.
    await Promise.all(
      holders.map(({ group, compactTo }) => this.#options.group(group)?.compact(excessBytes === 0 ? undefined : compactTo, !isUrgent)),
    )
    for (const { group } of catchingUp)
      if (!this.#isCatchingUp(group)) this.#logger.log('warn', 'log files had to be freed, so a snapshot may be repeated', { group })
    await this.#store.reclaim()
    this.#logger.log('debug', 'reclaimed log', { groups: holders.length, bytesBefore: before, bytesAfter: this.#store.pressure().bytes })
  }
}

const reclaimError = (error: unknown): Error =>
  new PlatformError(ERROR_CODES.diskFailed, `making state durable to reclaim the log failed: ${messageOf(error)}; the process ends`, {
    cause: error,
  })
