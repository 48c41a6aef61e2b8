// SPDX-License-Identifier: Apache-2.0
// Frees the space of deleted records in rocksdb logs. RocksDB compacts only as it is written to, and a full disk has stopped the writes.
import { backlogBytesMin } from '#base/disk-limits'
import type { Clock } from '#base/port/clock'
import type { DiskSpace } from '#base/port/disk'
import type { LogId } from '#contract/client/engine-client'

const CHECK_MS = 5_000
/** With their index, records are expected to take this multiple of their size, unless a compaction has shown that they take more. */
const OVERHEAD_FACTOR = 1.5

export interface GarbageCompactorDeps {
  readonly clock: Clock
  /** The size of the records in a local replica. */
  readonly storedBytesOf: (log: LogId) => number
  /** What a log takes of the key-value store's tables, including deleted records. */
  readonly tableBytesOf: (log: LogId) => Promise<number>
  /** Compacts a log's key range to reclaim deleted records. */
  readonly compact: (log: LogId) => Promise<void>
}

export class GarbageCompactor {
  readonly #deps: GarbageCompactorDeps
  readonly #factors = new Map<LogId, number>()
  #checkedAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: GarbageCompactorDeps) {
    this.#deps = deps
  }

  forget(log: LogId): void {
    this.#factors.delete(log)
  }

  /** Compacts the logs whose tables are much larger than their records, if the disk can take a copy of those. */
  async run(logs: Iterable<LogId>, { freeBytes, sizeBytes }: DiskSpace): Promise<void> {
    const { clock, storedBytesOf, tableBytesOf, compact } = this.#deps
    if (clock.monotonic() < this.#checkedAtMs + CHECK_MS) return
    this.#checkedAtMs = clock.monotonic()
    for (const log of logs) {
      const storedBytes = storedBytesOf(log)
      const countedBytes = storedBytes + backlogBytesMin(sizeBytes)
      if (storedBytes > freeBytes || (await tableBytesOf(log)) <= countedBytes * (this.#factors.get(log) ?? OVERHEAD_FACTOR)) continue
      await compact(log)
      this.#factors.set(log, OVERHEAD_FACTOR * Math.max(1, (await tableBytesOf(log)) / countedBytes))
    }
  }
}
