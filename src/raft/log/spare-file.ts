// SPDX-License-Identifier: Apache-2.0
// Room that nobody else can take. While the disk is not ample, a file holds some of it; it is given up when somebody has filled the disk, so that the logs of the metadata can be written, room can be made, and a
// node that starts on a full disk can open its stores. It comes back when there is room.
import type { Component } from '#base/component'
import { diskLimits, metadataWaitsBelow } from '#base/disk-limits'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { sleep } from '#base/pace/sleep'
import type { Clock, Timer } from '#base/port/clock'
import type { Disk, DiskFile } from '#base/port/disk'
import type { Logger } from '#base/port/logger'

const NAME = 'spare'
const CHECK_MS = 1_000
/** Nobody fills a disk between two checks that has so many times the free space at which publishers wait. */
const AMPLE = 8
const PIECE_BYTES = 1024 * 1024
/** Not zeros: some file systems keep those nowhere. */
const FILLING = 0xa5

export interface SparePorts {
  readonly disk: Disk
  readonly clock: Clock
  readonly logger: Logger
}

export class SpareFile implements Component {
  readonly name = 'disk'
  readonly #ports: SparePorts
  #timer: Timer | undefined
  #isRunning = false
  #isFull = false
  #checking: Promise<void> = Promise.resolve()

  constructor(ports: SparePorts) {
    this.#ports = ports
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
    return this.#isFull ? ['the disk is full: what must be written waits until there is room; free space, or enlarge the disk'] : []
  }

  /** A write has found no room: gives up the file. */
  async onFull(): Promise<void> {
    if (!this.#isFull)
      this.#ports.logger.log('error', 'the disk is full: writes wait until there is room', { path: this.#ports.disk.fullPath('') })
    this.#isFull = true
    await giveUp(this.#ports.disk)
  }

  #schedule(): void {
    if (!this.#isRunning) return
    this.#timer = this.#ports.clock.after(CHECK_MS, () => {
      this.#checking = this.#check().then(() => this.#schedule())
    })
  }

  async #check(): Promise<void> {
    const { disk, logger } = this.#ports
    try {
      const { freeBytes, sizeBytes } = await disk.space()
      const { spareBytes, publishersWaitBelow } = diskLimits(sizeBytes, Number.POSITIVE_INFINITY)
      if (freeBytes < spareBytes) await giveUp(disk)
      if (freeBytes < publishersWaitBelow + 2 * spareBytes) return
      if (this.#isFull) logger.log('info', 'the disk has room again', { free: freeBytes })
      this.#isFull = false
      if (freeBytes < AMPLE * publishersWaitBelow && !(await disk.exists(NAME))) await this.#fill(spareBytes)
    } catch (error) {
      // It is a help, and nothing rests on it.
      if (!isPlatformError(error)) throw error
      logger.log('debug', `the spare file could not be looked after: ${messageOf(error)}`)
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

/** Before anything is opened: resolves when the disk has the room that a start takes. `onWaiting` is told what it waits for, again and again. */
export async function roomToStart({ disk, clock }: Pick<SparePorts, 'disk' | 'clock'>, onWaiting: (reason: string) => void): Promise<void> {
  for (;;) {
    const { freeBytes, sizeBytes } = await disk.space()
    const needed = metadataWaitsBelow(sizeBytes)
    if (freeBytes >= needed) return
    if (await giveUp(disk)) continue
    onWaiting(
      `the disk of ${disk.fullPath('')} is full: ${freeBytes} bytes are free, and a start takes ${needed}. The node starts as soon as there is room`,
    )
    await sleep(clock, CHECK_MS)
  }
}

/** False when there was none. */
async function giveUp(disk: Disk): Promise<boolean> {
  try {
    await disk.remove(NAME)
    return true
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.notFound)) throw error
    return false
  }
}
