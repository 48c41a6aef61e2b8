// SPDX-License-Identifier: Apache-2.0
// A `Kv` whose writes are timed by the disk monitor. The store performs one write at a time, so each is timed from the end of the one
// before: a long queue of quick writes is load, not a slow disk.
import { ForwardingKv } from '#base/port/forwarding-kv'
import type { Kv, KvOperation, KvWriteOptions } from '#base/port/kv'
import type { DiskMonitor } from './disk-monitor.ts'

export class MonitoredKv extends ForwardingKv {
  readonly #monitor: Pick<DiskMonitor, 'begin'>
  #pending = 0
  /** Ends the measurement of the write at the head of the queue. */
  #endHead: (() => void) | undefined

  constructor(kv: Kv, monitor: Pick<DiskMonitor, 'begin'>) {
    super(kv)
    this.#monitor = monitor
  }

  override write(batch: readonly KvOperation[], options: KvWriteOptions): Promise<void> {
    const written = super.write(batch, options)
    this.#pending++
    this.#endHead ??= this.#monitor.begin()
    written.then(this.#onSettled, this.#onSettled)
    return written
  }

  readonly #onSettled = (): void => {
    this.#endHead?.()
    this.#endHead = --this.#pending > 0 ? this.#monitor.begin() : undefined
  }
}
