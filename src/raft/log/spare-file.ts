// SPDX-License-Identifier: Apache-2.0
// A ballast file that reserves disk space once free space gets low. It is deleted when the disk fills up, so that the node can still
// write metadata, delete messages and open its stores. It is recreated when space returns. The same check tells the rest
// of the node whether it is out of space.

import { poll } from '#base/async/poller'
import { sleep } from '#base/async/sleep'
import type { Component } from '#base/component'
import { diskLimits, metadataWaitsBelow } from '#base/disk-limits'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Disk, DiskFile } from '#base/port/disk'
import type { Logger } from '#base/port/logger'

const NAME = 'spare'
const CHECK_MS = 1_000
/** No ballast is needed above this multiple of the backpressure threshold: so much cannot fill between two checks. */
const AMPLE = 8
const PIECE_BYTES = 1024 * 1024
/** Not zero, since some file systems store zeros sparsely. */
const FILLING = 0xa5

export interface SparePorts {
  readonly disk: Disk
  readonly clock: Clock
  readonly logger: Logger
}

export class SpareFile implements Component {
  readonly name = 'disk'
  readonly #ports: SparePorts
  readonly #appendsWaitBelow: (sizeBytes: number) => number
  #timer: Timer | undefined
  #isRunning = false
  #isFull = false
  /** Whether a write has waited for space since the last check. A quota can cause that while the disk reports free space. */
  #hasWaited = false
  #wasOutOfSpace = false
  #checking: Promise<void> = Promise.resolve()

  /** `appendsWaitBelow` returns the free space that the node needs to store messages. */
  constructor(ports: SparePorts, appendsWaitBelow: (sizeBytes: number) => number) {
    this.#ports = ports
    this.#appendsWaitBelow = appendsWaitBelow
  }

  /** Whether messages or metadata cannot be written for lack of space. */
  get isOutOfSpace(): boolean {
    return this.#hasWaited || this.#wasOutOfSpace
  }

  async start(): Promise<void> {
    this.#isRunning = true
    this.#schedule()
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    this.#timer?.cancel()
    await this.#checking
  }

  warnings(): readonly string[] {
    return this.#isFull ? ['the disk is full: writes are paused; free some space or enlarge the disk'] : []
  }

  /** Deletes the file after a write hit a full disk. */
  async onFull(): Promise<void> {
    if (!this.#isFull)
      this.#ports.logger.log('error', 'the disk is full: writes are paused until space is freed', { path: this.#ports.disk.fullPath('') })
    this.#isFull = true
    this.#hasWaited = true
    await removeSpareFile(this.#ports.disk)
  }

  #schedule(): void {
    if (!this.#isRunning) return
    this.#timer = poll(this.#ports.clock, CHECK_MS, () => {
      this.#checking = this.#check().then(() => this.#schedule())
    })
  }

  async #check(): Promise<void> {
    const { disk, logger } = this.#ports
    try {
      const { freeBytes, sizeBytes } = await disk.space()
      const { spareBytes, publishersWaitBelow } = diskLimits(sizeBytes, Number.POSITIVE_INFINITY)
      this.#wasOutOfSpace = this.#hasWaited || freeBytes < Math.max(metadataWaitsBelow(sizeBytes), this.#appendsWaitBelow(sizeBytes))
      this.#hasWaited = false
      if (freeBytes < spareBytes) await removeSpareFile(disk)
      if (freeBytes < publishersWaitBelow + 2 * spareBytes) return
      if (this.#isFull) logger.log('info', 'the disk has free space again', { free: freeBytes })
      this.#isFull = false
      if (freeBytes < AMPLE * publishersWaitBelow && !(await disk.exists(NAME))) await this.#fill(spareBytes)
    } catch (error) {
      // The ballast is best effort.
      if (!isPlatformError(error)) throw error
      logger.log('debug', `the spare file could not be maintained: ${messageOf(error)}`)
    }
  }

  async #fill(bytes: number): Promise<void> {
    const file = await this.#ports.disk.open(NAME, 'create')
    try {
      await this.#write(file, bytes)
    } finally {
      await file.close()
    }
  }

  async #write(file: DiskFile, bytes: number): Promise<void> {
    const piece = Buffer.alloc(Math.min(PIECE_BYTES, bytes), FILLING)
    for (let at = 0; at < bytes && this.#isRunning; at += piece.length) await file.write(at, [piece.subarray(0, bytes - at)])
    await file.sync()
  }
}

/** Resolves when the disk has enough space to start the node. Meanwhile `onWaiting` is called periodically with the reason. */
export async function waitForDiskSpace(
  { disk, clock }: Pick<SparePorts, 'disk' | 'clock'>,
  onWaiting: (reason: string) => void,
): Promise<void> {
  for (;;) {
    const { freeBytes, sizeBytes } = await disk.space()
    const needed = metadataWaitsBelow(sizeBytes)
    if (freeBytes >= needed) return
    if (await removeSpareFile(disk)) continue
    onWaiting(
      `the disk of ${disk.fullPath('')} is full: ${freeBytes} bytes are free, and starting needs ${needed}. The node starts as soon as space is freed`,
    )
    await sleep(clock, CHECK_MS)
  }
}

/** Returns false if the file did not exist. */
async function removeSpareFile(disk: Disk): Promise<boolean> {
  try {
    await disk.remove(NAME)
    return true
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.notFound)) throw error
    return false
  }
}
