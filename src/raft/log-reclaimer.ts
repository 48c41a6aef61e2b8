// SPDX-License-Identifier: Apache-2.0
// Bounds the size of a log store: the groups that pin its oldest segments persist their state and compact their logs. Runs concurrently
// with writes and never blocks them.
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { Probe } from '#base/port/probe'
import type { GroupId, LogIndex } from './core/message.ts'
import type { LogStore } from './log-store.ts'

/** A group as its reclaimer sees it. */
export interface CompactingGroup {
  /** Makes the state durable and drops the log up to it; resolves when the store knows the new start. Entries after `required` may stay. */
  compact(required?: LogIndex): Promise<void>
}

export interface LogReclaimerOptions {
  /** The store size that triggers a reclaim. */
  readonly bytesMax: number
  readonly group: (id: GroupId) => CompactingGroup | undefined
  readonly crash: (reason: Error) => void
}

/** The size is checked after each `bytesMax / CHECKS_PER_LIMIT` bytes written. */
const CHECKS_PER_LIMIT = 16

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
    this.#begin(this.#reclaim('oldest', pressure.bytes - this.#options.bytesMax))
  }

  /** Reclaims as much as possible, regardless of the store's size. */
  async reclaim(): Promise<void> {
    await this.#running
    if (this.#stopped) return
    this.#begin(this.#reclaimAll())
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

  async #reclaimAll(): Promise<void> {
    for (let before = Number.NEGATIVE_INFINITY; this.#store.pressure().holders.length > 0; ) {
      const { freedBytes } = this.#store.pressure()
      if (freedBytes <= before) return
      before = freedBytes
      await this.#reclaim('all')
    }
  }

  async #reclaim(extent: 'oldest' | 'all', excessBytes = 0): Promise<void> {
    const { bytes: before, holders } = this.#store.pressure(excessBytes)
    // A group that is not running keeps its log: data is dropped only by an explicit deletion.
    // The others compact together, so that thousands of them share their fsyncs.
    await Promise.all(holders.map(({ group, compactTo }) => this.#options.group(group)?.compact(extent === 'all' ? undefined : compactTo)))
    await this.#store.reclaim()
    this.#logger.log('debug', 'reclaimed log', { groups: holders.length, bytesBefore: before, bytesAfter: this.#store.pressure().bytes })
  }
}

const reclaimError = (error: unknown): Error =>
  new PlatformError(ERROR_CODES.diskFailed, `making state durable to reclaim the log failed: ${messageOf(error)}; the process ends`, {
    cause: error,
  })
