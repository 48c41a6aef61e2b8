// SPDX-License-Identifier: Apache-2.0
// Stops messages from other nodes from using the last free disk space, which the node needs to delete messages and to start. Decides
// synchronously, from the last measurement and the bytes admitted since.
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { diskLimits, metadataWaitsBelow, SPACE_AMPLIFICATION } from '#base/disk-limits'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'

/** A request triggers a new measurement when the last one is this old. */
const MEASURE_INTERVAL_MS = 100

export class DiskReserve implements Component {
  readonly name = 'reserve'
  readonly #disk: Pick<Disk, 'space'>
  readonly #clock: Pick<Clock, 'monotonic'>
  #freeMinBytes: number
  #freeBytes = Number.POSITIVE_INFINITY
  #newWaitsBelow = 0
  #copiesWaitBelow = 0
  #urgentWaitsBelow = 0
  /**
   * Bytes admitted since the last measurement started, and in the interval before it. Both count, because admitted data reaches the
   * disk late.
   */
  #recentBytes = 0
  #earlierBytes = 0
  #measuredAtMs = 0
  #measuring: Promise<void> | undefined

  /** `freeMinBytes`: limits.disk_free_min. */
  constructor(disk: Pick<Disk, 'space'>, clock: Pick<Clock, 'monotonic'>, freeMinBytes: number) {
    this.#freeMinBytes = freeMinBytes
    this.#disk = disk
    this.#clock = clock
  }

  start(): Promise<void> {
    return this.#measure()
  }

  async stop(): Promise<void> {
    await this.#measuring
  }

  reload({ limits }: Config): void {
    this.#freeMinBytes = limits.diskFreeMin
  }

  /** The free space below which a leader appends nothing to a disk of this size. */
  appendsWaitBelow(sizeBytes: number): number {
    return diskLimits(sizeBytes, this.#freeMinBytes).appendsWaitBelow
  }

  /** Reserves space for a batch that a leader appends. Returns false if there is too little. */
  tryReserve(bytes: number): boolean {
    return this.#reserve(bytes, this.#newWaitsBelow)
  }

  /**
   * Reserves space for replicated batches. The threshold is lower than a leader's, so a follower can keep up with a leader on an equal
   * disk. Urgent writes, which lead to space being freed, may go as low as metadata. `laterBytes` must be free too, but are not reserved.
   */
  reserveForReplica(bytes: number, isUrgent = false, laterBytes = 0): boolean {
    return this.#reserve(bytes, isUrgent ? this.#urgentWaitsBelow : this.#copiesWaitBelow, laterBytes)
  }

  #reserve(bytes: number, waitsBelow: number, laterBytes = 0): boolean {
    const hasSpace = waitsBelow === 0 || this.#freeBytes - this.#earlierBytes - this.#recentBytes - bytes - laterBytes >= waitsBelow
    if (hasSpace) this.#recentBytes += bytes * SPACE_AMPLIFICATION
    if (this.#measuring === undefined && this.#clock.monotonic() - this.#measuredAtMs >= MEASURE_INTERVAL_MS)
      this.#measuring = this.#measure()
    return hasSpace
  }

  async #measure(): Promise<void> {
    const beforeBytes = this.#recentBytes
    try {
      const { freeBytes, sizeBytes } = await this.#disk.space()
      const { appendsWaitBelow, replicationWaitsBelow } = diskLimits(sizeBytes, this.#freeMinBytes)
      this.#freeBytes = freeBytes
      this.#newWaitsBelow = appendsWaitBelow
      this.#copiesWaitBelow = replicationWaitsBelow
      this.#urgentWaitsBelow = Math.min(replicationWaitsBelow, metadataWaitsBelow(sizeBytes))
    } catch (error) {
      // Keep the old measurement: a write that hits a full disk retries by itself.
      if (!isPlatformError(error)) throw error
    }
    this.#earlierBytes = beforeBytes
    this.#recentBytes -= beforeBytes
    this.#measuredAtMs = this.#clock.monotonic()
    this.#measuring = undefined
  }
}
