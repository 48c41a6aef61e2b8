// SPDX-License-Identifier: Apache-2.0
// The timer clock. Due times are stored, so their clock must survive a restart, yet setting the wall clock must not move them. A running
// node therefore counts monotonic time. The difference from the wall clock is committed, and a starting node adds it (D-1021).
import type { Clock } from '#base/port/clock'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { TimerClock } from '#contract/client/duty-client'

const OFFSET = 'offset'
/** Smaller differences are not worth a commit. */
export const DRIFT_MS_MAX = 1_000

export class SteadyClock implements TimerClock {
  /** True while the other nodes have not confirmed the wall time. A correction of it is then not committed as an offset. */
  isProvisional = false
  readonly #clock: Clock
  readonly #table: ClusterTable<number>
  /** This clock minus the monotonic clock. */
  #baseMs = 0
  /** The monotonic time at which this clock was started, and a time that it had reached by then. */
  #floor = { atMs: 0, timeMs: 0 }

  constructor(clock: Clock, tables: ClusterTables) {
    this.#clock = clock
    this.#table = tables.table('timer-clock', (value) => (Number.isSafeInteger(value) ? (value as number) : undefined))
  }

  /** `reachedMs` is a stored time, which limits the effect of a wall clock that was set back while the node was down. */
  async start(reachedMs: number): Promise<void> {
    await this.#table.watch(() => undefined)
    this.#floor = { atMs: this.#clock.monotonic(), timeMs: reachedMs }
    this.setFromWallClock()
  }

  now(): number {
    return Math.floor(this.#clock.monotonic() + this.#baseMs)
  }

  toWallTime(timeMs: number): number {
    return Math.max(0, timeMs - this.#offsetMs)
  }

  set(timeMs: number): void {
    this.#baseMs = timeMs - this.#clock.monotonic()
  }

  setFromWallClock(): void {
    const { atMs, timeMs } = this.#floor
    this.set(Math.max(this.#clock.realtime() + this.#offsetMs, timeMs + this.#clock.monotonic() - atMs))
  }

  /** Commits the difference from the wall clock, if it has changed. */
  async saveOffset(): Promise<void> {
    const offsetMs = Math.round(this.now() - this.#clock.realtime())
    if (!this.isProvisional && Math.abs(offsetMs - this.#offsetMs) > DRIFT_MS_MAX) await this.#table.put(OFFSET, offsetMs)
  }

  get #offsetMs(): number {
    return this.#table.entries.get(OFFSET) ?? 0
  }
}
