// SPDX-License-Identifier: Apache-2.0
// Concurrency limits for one archive store. Limits are per store, so a hung store blocks no other.

import { Semaphore } from '#base/async/semaphore'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ByteRange, PackStore } from '#contract/client/pack-store'
import type { PackMetrics } from '../pack-metrics.ts'

const MIB = 1024 * 1024
/** A session has at most one queued read. */
const READS_WAITING_MAX = 100_000
const PREFETCHES_WAITING_MAX = 1024
/** Limits concurrent large prefetches. Demand reads queue behind them, and a reader may want only its first page. */
const LARGE_PREFETCHES_MAX = 2
const LARGE_BYTES = 2 * MIB

export class StoreLane {
  readonly #store: PackStore
  readonly #metrics: PackMetrics
  readonly #requests = new Semaphore(24, { bytesMax: 24 * MIB })
  /** A separate queue, because freeing local disk space depends on confirmations. */
  readonly #confirmations = new Semaphore(4)
  /** Reads, weighted by the size of their cells. */
  readonly #reads = new Semaphore(64, { bytesMax: 32 * MIB })
  /** Prefetches of packs that a reader will reach soon. */
  readonly #prefetches = new Semaphore(16)
  #largePrefetchCount = 0
  #closedBy: Error | undefined

  constructor(store: PackStore, metrics: PackMetrics) {
    this.#store = store
    this.#metrics = metrics
  }

  /** Requests are queueing, so nothing should be prefetched. */
  get isBusy(): boolean {
    return this.#reads.waitingCount > 0 || this.#prefetches.waitingCount >= PREFETCHES_WAITING_MAX
  }

  request(name: string, range: ByteRange): Promise<Buffer> {
    return this.#requests.run(() => this.#fetch(name, range), { bytes: range.length })
  }

  requestUrgently(name: string, range: ByteRange): Promise<Buffer> {
    return this.#confirmations.run(() => this.#fetch(name, range))
  }

  async admitRead<T>(bytes: number, read: () => Promise<T>): Promise<T> {
    if (this.#reads.waitingCount >= READS_WAITING_MAX)
      throw new PlatformError(ERROR_CODES.unreachable, `${READS_WAITING_MAX} reads wait for the archive already; try again later`)
    return await this.#reads.run(read, { bytes })
  }

  admitPrefetch(fetch: () => Promise<void>): Promise<void> {
    return this.#prefetches.run(fetch)
  }

  /** Runs a speculative fetch of `bytes`. Returns false without fetching if there is more urgent work. */
  async tryPrefetch(bytes: number, fetch: () => Promise<void>): Promise<boolean> {
    const large = bytes >= LARGE_BYTES ? 1 : 0
    if (this.isBusy || this.#largePrefetchCount + large > LARGE_PREFETCHES_MAX) return false
    this.#largePrefetchCount += large
    await fetch().finally(() => {
      this.#largePrefetchCount -= large
    })
    return true
  }

  /** Rejects queued and future requests with `error`. */
  close(error: Error): void {
    this.#closedBy = error
    this.#refuseWaiting(error)
  }

  #refuseWaiting(error: Error): void {
    for (const slots of [this.#requests, this.#confirmations, this.#reads, this.#prefetches]) slots.refuseWaiting(error)
  }

  async #fetch(name: string, { offset, length }: ByteRange): Promise<Buffer> {
    if (this.#closedBy !== undefined) throw this.#closedBy
    this.#metrics.requests.add(1)
    try {
      const [bytes] = await this.#store.read(name, [{ offset, length }])
      this.#metrics.bytes.add(length)
      return bytes as Buffer
    } catch (error) {
      this.#metrics.failures.add(1)
      // Fail fast, or each queued reader would wait out the store's timeout in turn.
      if (isPlatformError(error, ERROR_CODES.unreachable)) this.#refuseWaiting(error)
      throw error
    }
  }
}
