// SPDX-License-Identifier: Apache-2.0
// The timer clock. Due times are stored, so their clock must survive a restart, yet setting the wall clock must not move them. A running
// node therefore counts monotonic time. The difference from the wall clock is committed, and a starting node adds it (D-1021).
// A long downtime may be a wrong clock, so it counts only when the hold on expiry has ended.
import { acrossHold } from '#base/clock-hold'
import { type Clock, expiryTime } from '#base/port/clock'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { TimerClock } from '#contract/client/duty-client'
import { STEP_MS_MAX } from './trusted-time.ts'

const OFFSET = 'offset'
/** 1 during a hold that began while the cluster was running, and so hides no downtime. */
const STEPPED = 'stepped'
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
  /** This clock was set during a hold, and has yet to count the downtime. */
  #isHeld = false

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

  acrossHold(durationMs: number): number {
    if (!this.#isBehind()) return durationMs
    return acrossHold(durationMs, { aheadMs: Math.max(0, this.#lagMs), leftMs: this.#clock.expiry?.hold()?.leftMs ?? 0 })
  }

  toWallTime(timeMs: number): number {
    return Math.max(0, timeMs - this.#offsetMs)
  }

  set(timeMs: number): void {
    this.#baseMs = timeMs - this.#clock.monotonic()
    this.#isBehind()
  }

  setFromWallClock(): void {
    const { atMs, timeMs } = this.#floor
    this.#isHeld = this.#clock.expiry?.hold() !== undefined
    this.set(Math.max(expiryTime(this.#clock) + this.#offsetMs, timeMs + this.#clock.monotonic() - atMs))
  }

  /** Run by the metadata leader. Counts the downtime after a hold, and commits the difference from the wall clock if it has changed. */
  async reconcile(): Promise<void> {
    if (this.isProvisional) return
    if (this.#clock.expiry?.hold() !== undefined) {
      if (!this.#isHeld && !this.#isStepped) await this.#table.put(STEPPED, 1)
      return
    }
    if (this.#isBehind()) this.set(this.now() + this.#lagMs)
    this.#isHeld = false
    const offsetMs = Math.round(this.now() - expiryTime(this.#clock))
    if (Math.abs(offsetMs - this.#offsetMs) > DRIFT_MS_MAX) await this.#table.put(OFFSET, offsetMs)
    if (this.#isStepped) await this.#table.put(STEPPED, 0)
  }

  /** A follower stays behind until it has adopted the leader's step. */
  #isBehind(): boolean {
    this.#isHeld &&= !this.#isStepped && (this.#clock.expiry?.hold() !== undefined || this.#lagMs > STEP_MS_MAX)
    return this.#isHeld
  }

  /** How far this clock is behind the time at which a start would set it, if the wall clock is right. */
  get #lagMs(): number {
    return Math.floor(this.#clock.realtime() + this.#offsetMs - this.now())
  }

  get #isStepped(): boolean {
    return this.#table.entries.get(STEPPED) === 1
  }

  get #offsetMs(): number {
    return this.#table.entries.get(OFFSET) ?? 0
  }
}
