// SPDX-License-Identifier: Apache-2.0
// Syncs a one-byte file every second, so that an idle cluster member knows the condition of its disk before a client or a peer depends
// on it.
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'

const FILE = 'disk-probe'
const INTERVAL_MS = 1_000
/** A probe that took this long is repeated at once, so that a crawling disk is recognized as quickly as under load. */
const REPEAT_AFTER_MS = 400

/** Writes and syncs the probe file. Failures are ignored: a full or failing disk is handled by the writers that depend on it. */
export async function probeDisk(disk: Disk): Promise<void> {
  try {
    const file = await disk.open(FILE, (await disk.exists(FILE)) ? 'open' : 'create')
    try {
      await file.write(0, [Buffer.alloc(1)])
      await file.sync()
    } finally {
      await file.close()
    }
  } catch (error) {
    ignoreFailure(error)
  }
}

export class DiskProbe implements Component {
  readonly name = 'disk probe'
  readonly #disk: Disk
  readonly #clock: Clock
  readonly #rounds: PeriodicTask
  #round: Promise<void> | undefined

  /** `disk` must be monitored: the probe itself reports nothing. */
  constructor(disk: Disk, clock: Clock) {
    this.#disk = disk
    this.#clock = clock
    this.#rounds = new PeriodicTask(clock, INTERVAL_MS, () => {
      this.#round = this.#probe()
      return this.#round
    })
  }

  async start(): Promise<void> {
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
    await this.#round
  }

  async #probe(): Promise<void> {
    let startedMs: number
    do {
      startedMs = this.#clock.monotonic()
      await probeDisk(this.#disk)
    } while (this.#rounds.isRunning && this.#clock.monotonic() - startedMs >= REPEAT_AFTER_MS)
  }
}
