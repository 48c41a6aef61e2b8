// SPDX-License-Identifier: Apache-2.0
// Caches retention holds. Collecting them takes seconds with many persistent sessions, and a disk may stay low for hours.
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RetentionHoldSource } from '#contract/client/retention-holds'
import { RetentionHoldTable } from '../../interest/retention-hold-table.ts'

/** A result is reused for this multiple of the time it took to collect. */
const TTL_FACTOR = 3

export class RetentionHoldCache {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #ends: () => ReadonlyMap<LogId, Position>
  readonly #source: RetentionHoldSource
  #table: RetentionHoldTable | undefined
  #expiresAtMs = 0

  constructor(clock: Pick<Clock, 'monotonic'>, ends: () => ReadonlyMap<LogId, Position>, source: RetentionHoldSource) {
    this.#clock = clock
    this.#ends = ends
    this.#source = source
  }

  /**
   * A cached result is safe for the records that existed at the time, because later subscribers do not need them. Records read since
   * then still count as unread.
   */
  async get(): Promise<{ readonly holds: RetentionHoldTable; readonly isNew: boolean }> {
    const startedMs = this.#clock.monotonic()
    if (this.#table !== undefined && startedMs < this.#expiresAtMs) return { holds: this.#table, isNew: false }
    const holds = new RetentionHoldTable(this.#ends())
    await this.#source(holds)
    const endedMs = this.#clock.monotonic()
    this.#expiresAtMs = endedMs + TTL_FACTOR * (endedMs - startedMs)
    this.#table = holds
    return { holds, isNew: true }
  }

  /** Frees the cached table once the disk has enough space. */
  clear(): void {
    this.#table = undefined
  }
}
