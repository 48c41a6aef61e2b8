// SPDX-License-Identifier: Apache-2.0
// Pauses writes to the key-value store while the disk is nearly full. A write that does hit a full disk forces RocksDB to reopen,
// which needs the space kept free here. Paused writes keep their order, and reads continue.

import { sleep } from '#base/async/sleep'
import { metadataWaitsBelow } from '#base/disk-limits'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import { ForwardingKv } from '#base/port/forwarding-kv'
import type { Kv, KvOperation, KvWriteOptions } from '#base/port/kv'
import type { OnFull } from './retrying-disk.ts'

const RETRY_MS = 250
/** Free space is checked after this many bytes or this much time, whichever comes first. */
const CHECK_INTERVAL_BYTES = 256 * 1024
const CHECK_INTERVAL_MS = 50

interface PausedWrite {
  readonly batch: readonly KvOperation[]
  readonly sync: boolean
  readonly resolve: (written: Promise<void>) => void
}

export class SpaceGuardedKv extends ForwardingKv {
  readonly #disk: Pick<Disk, 'space'>
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>
  readonly #onFull: OnFull
  #uncheckedBytes = 0
  #checkedAtMs = Number.NEGATIVE_INFINITY
  #isChecking = false
  /** Paused writes. Undefined while the disk has space. */
  #waiting: PausedWrite[] | undefined

  constructor(kv: Kv, disk: Pick<Disk, 'space'>, clock: Pick<Clock, 'after' | 'monotonic'>, onFull: OnFull) {
    super(kv)
    this.#disk = disk
    this.#clock = clock
    this.#onFull = onFull
  }

  override write(batch: readonly KvOperation[], options: KvWriteOptions): Promise<void> {
    const waiting = this.#waiting
    if (waiting !== undefined) return new Promise((resolve) => waiting.push({ batch, sync: options.sync, resolve }))
    for (const { value } of batch) if (value !== undefined) this.#uncheckedBytes += value.length
    if (
      !this.#isChecking &&
      (this.#uncheckedBytes > CHECK_INTERVAL_BYTES || this.#clock.monotonic() - this.#checkedAtMs > CHECK_INTERVAL_MS)
    )
      void this.#checkSpace()
    return super.write(batch, options)
  }

  async #checkSpace(): Promise<void> {
    this.#isChecking = true
    this.#uncheckedBytes = 0
    while (await this.#isFull()) {
      this.#waiting ??= []
      await this.#onFull()
      await sleep(this.#clock, RETRY_MS)
    }
    this.#checkedAtMs = this.#clock.monotonic()
    this.#isChecking = false
    const waiting = this.#waiting ?? []
    this.#waiting = undefined
    for (const { batch, sync, resolve } of waiting) resolve(this.write(batch, { sync }))
  }

  async #isFull(): Promise<boolean> {
    try {
      const { freeBytes, sizeBytes } = await this.#disk.space()
      // The threshold is low, because deleting messages to free space is a write too.
      return freeBytes < metadataWaitsBelow(sizeBytes)
    } catch (error) {
      // The write itself will find out.
      if (!isPlatformError(error)) throw error
      return false
    }
  }
}
