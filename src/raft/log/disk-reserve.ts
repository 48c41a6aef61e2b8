// SPDX-License-Identifier: Apache-2.0
// Keeps the messages that other nodes send from taking the last room on the disk. To remove messages is to write, and so is to start: a node that they had filled to the last
// byte could do neither. Says at once whether so many bytes may still be stored, from the last look at the disk and what was taken since.
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { diskLimits, STORED_GROWTH } from '#base/disk-limits'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'

/** The disk is looked at when something is to be stored and the last look is as old as this. */
const LOOK_MS = 100

export class DiskReserve implements Component {
  readonly name = 'reserve'
  readonly #disk: Pick<Disk, 'space'>
  readonly #clock: Pick<Clock, 'monotonic'>
  #freeMinBytes: number
  #freeBytes = Number.POSITIVE_INFINITY
  #newWaitsBelow = 0
  #copiesWaitBelow = 0
  /** Room that was given away since the last look began, and between the two looks before: what is taken reaches the disk a little later. */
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

  /** Whether the leader of a log may append a batch of so many bytes. They are counted when it may. */
  takesNew(bytes: number): boolean {
    return this.#takes(bytes, this.#newWaitsBelow)
  }

  /** Whether a follower may store so many bytes of batches. It goes further than a leader, so that it can follow one with the same disk. */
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
      // Not to know is no reason to stop: a write that finds no room waits by itself.
      if (!isPlatformError(error)) throw error
    }
    this.#earlierBytes = beforeBytes
    this.#recentBytes -= beforeBytes
    this.#lookedMs = this.#clock.monotonic()
    this.#looking = undefined
  }
}
