// SPDX-License-Identifier: Apache-2.0
// Caches retention holds. Collecting them takes seconds with many persistent sessions, and a disk may stay low for hours.
import type { Clock } from '#base/port/clock'
import type { ClaimSource } from '#contract/client/claims'
import type { LogId, Position } from '#contract/client/engine-client'
import { ClaimTable } from '../../interest/claim-table.ts'

/** A result is reused for this multiple of the time it took to collect. */
const REST = 3

export class KnownClaims {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #ends: () => ReadonlyMap<LogId, Position>
  readonly #source: ClaimSource
  #table: ClaimTable | undefined
  #restsUntilMs = 0

  constructor(clock: Pick<Clock, 'monotonic'>, ends: () => ReadonlyMap<LogId, Position>, source: ClaimSource) {
    this.#clock = clock
    this.#ends = ends
    this.#source = source
  }

  /**
   * A cached result is safe for the records that existed at the time, because later subscribers do not need them. Records read since
   * then still count as unread.
   */
  async get(): Promise<{ readonly claims: ClaimTable; readonly isNew: boolean }> {
    const beganMs = this.#clock.monotonic()
    if (this.#table !== undefined && beganMs < this.#restsUntilMs) return { claims: this.#table, isNew: false }
    const claims = new ClaimTable(this.#ends())
    await this.#source(claims)
    const endedMs = this.#clock.monotonic()
    this.#restsUntilMs = endedMs + REST * (endedMs - beganMs)
    this.#table = claims
    return { claims, isNew: true }
  }

  /** Frees the cached table once the disk has enough space. */
  forget(): void {
    this.#table = undefined
  }
}
