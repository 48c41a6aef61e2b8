// SPDX-License-Identifier: Apache-2.0
// Stops messages from other nodes from using the last free disk space, which the node needs to delete messages and to start. Decides
// synchronously, from the last measurement and the bytes admitted since.
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { diskLimits, STORED_GROWTH } from '#base/disk-limits'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'

/** A request triggers a new measurement when the last one is this old. */
const LOOK_MS = 100

export class DiskReserve implements Component {
  readonly name = 'reserve'
  readonly #disk: Pick<Disk, 'space'>
  readonly #clock: Pick<Clock, 'monotonic'>
  #freeMinBytes: number
  #freeBytes = Number.POSITIVE_INFINITY
  #newWaitsBelow = 0
  #copiesWaitBelow = 0
  /**
   * Bytes admitted since the last measurement started, and in the interval before it. Both count, because admitted data reaches the
   * disk late.
   */
  #recentBytes = 0
  #earlierBytes = 0
  #lookedMs = 0
  #looking: Promise<void> | undefined

  /** `freeMinBytes`: limits.disk_free_min. */
  constructor(disk: Pick<Disk, 'space'>, clock: Pick<Clock, 'monotonic'>, freeMinBytes: number) {
    this.#freeMinBytes = freeMinBytes
    this.#disk = disk
    this.#clock = clock
  }

  start(): Promise<void> {
    return this.#look()
  }

  async stop(): Promise<void> {
    await this.#looking
  }

  reload({ limits }: Config): void {
    this.#freeMinBytes = limits.diskFreeMin
  }

  /** Reserves space for a batch that a leader appends. Returns false if there is too little. */
  takesNew(bytes: number): boolean {
    return this.#takes(bytes, this.#newWaitsBelow)
  }

  /**
   * Reserves space for replicated batches. The threshold is lower than a leader's, so a follower can keep up with a leader on an equal
   * disk.
   */
  takesCopies(bytes: number): boolean {
    return this.#takes(bytes, this.#copiesWaitBelow)
  }

  #takes(bytes: number, waitsBelow: number): boolean {
    const hasRoom = waitsBelow === 0 || this.#freeBytes - this.#earlierBytes - this.#recentBytes - bytes >= waitsBelow
    if (hasRoom) this.#recentBytes += bytes * STORED_GROWTH
    if (this.#looking === undefined && this.#clock.monotonic() - this.#lookedMs >= LOOK_MS) this.#looking = this.#look()
    return hasRoom
  }

  async #look(): Promise<void> {
    const beforeBytes = this.#recentBytes
    try {
      const { freeBytes, sizeBytes } = await this.#disk.space()
      const { appendsWaitBelow, copiesWaitBelow } = diskLimits(sizeBytes, this.#freeMinBytes)
      this.#freeBytes = freeBytes
      this.#newWaitsBelow = appendsWaitBelow
      this.#copiesWaitBelow = copiesWaitBelow
    } catch (error) {
      // Keep the old measurement: a write that hits a full disk retries by itself.
      if (!isPlatformError(error)) throw error
    }
    this.#earlierBytes = beforeBytes
    this.#recentBytes -= beforeBytes
    this.#lookedMs = this.#clock.monotonic()
    this.#looking = undefined
  }
}
