// SPDX-License-Identifier: Apache-2.0
// Caches retention holds. Collecting them takes seconds with many persistent sessions, and a disk may stay low for hours.

import type { Clock } from '#base/port/clock'
import type { RetentionHolds } from '../log/maintenance/log-purger.ts'
import { HoldCollector, type HoldSources } from './hold-collector.ts'

/** A result is reused for this multiple of the time it took to collect. */
const TTL_FACTOR = 3

export class RetentionHoldCache {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #collector: HoldCollector
  #table: RetentionHolds | undefined
  #expiresAtMs = 0

  constructor(clock: Pick<Clock, 'monotonic'>, deps: HoldSources) {
    this.#clock = clock
    this.#collector = new HoldCollector(deps)
  }

  /**
   * A cached result is safe for the records that existed at the time, because later subscribers do not need them. Records read since
   * then still count as unread.
   */
  async get(): Promise<{ readonly holds: RetentionHolds; readonly isNew: boolean }> {
    const startedMs = this.#clock.monotonic()
    if (this.#table !== undefined && startedMs < this.#expiresAtMs) return { holds: this.#table, isNew: false }
    const holds = await this.#collector.collect()
    const endedMs = this.#clock.monotonic()
    this.#expiresAtMs = endedMs + TTL_FACTOR * (endedMs - startedMs)
    this.#table = holds
    return { holds, isNew: true }
  }

  /** Frees the cached table once the disk has enough space. */
  clear(): void {
    this.#table = undefined
    this.#collector.clear()
  }
}
