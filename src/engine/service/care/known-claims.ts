// SPDX-License-Identifier: Apache-2.0
// What readers are owed, asked again when that costs little enough. With many stored sessions it takes seconds to know, and a disk may be short for hours.
import type { Clock } from '#base/port/clock'
import type { ClaimSource } from '#contract/client/claims'
import type { LogId, Position } from '#contract/client/engine-client'
import { ClaimTable } from '../../interest/claim-table.ts'

/** After asking, so many times as long as it took nobody is asked. */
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

  /** Older claims are as good for the records that there were at the time: nobody who came since is owed those. But all that has been read since counts as unread. */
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

  /** The disk has room: the table is not kept in memory for the next time. */
  forget(): void {
    this.#table = undefined
  }
}
