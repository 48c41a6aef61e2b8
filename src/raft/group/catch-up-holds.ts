// SPDX-License-Identifier: Apache-2.0
// On a leader, holds the entries that follow a snapshot until its receiver has caught up. Without them, a transfer that outlasts the
// log would be followed by another, for ever. A hold lasts while it makes progress and the disk has space (D-2880).
import type { LogIndex, NodeId } from '../core/message.ts'
import type { RaftCore } from '../core/raft-core.ts'

/** Progress is judged in periods of this many election timeouts. */
const PERIOD_TIMEOUTS = 60
/** A hold ends after this many consecutive periods in which nothing was sent, or the replica did not gain on the log. */
const FRUITLESS_PERIODS_MAX = 5
/** The receiver is silent while it installs, so it gets a further period for each of these. */
const INSTALLED_BYTES_PER_PERIOD = 64 * 1024 * 1024

type Leader = Pick<RaftCore, 'progressOf' | 'absent' | 'commit'>

interface Hold {
  /** The receiver needs the entries after this one. */
  index: LogIndex
  sentBytes: number
  ticks: number
  fruitlessPeriods: number
  /** The entries that the receiver lacked at the end of the last period. */
  lag: number
}

export class CatchUpHolds {
  readonly #holds = new Map<NodeId, Hold>()

  get isEmpty(): boolean {
    return this.#holds.size === 0
  }

  /** The last index that may be compacted; infinite without holds. */
  get index(): LogIndex {
    return Math.min(...Array.from(this.#holds.values(), ({ index }) => index))
  }

  /** The snapshot bytes that would be wasted without the holds. */
  get sentBytes(): number {
    return [...this.#holds.values()].reduce((sum, { sentBytes }) => sum + sentBytes, 0)
  }

  has(to: NodeId): boolean {
    return this.#holds.has(to)
  }

  begin(to: NodeId, index: LogIndex): void {
    this.#holds.set(to, { index, sentBytes: 0, ticks: 0, fruitlessPeriods: 0, lag: 0 })
  }

  sent(to: NodeId, bytes: number): void {
    const hold = this.#holds.get(to)
    if (hold === undefined) return
    hold.sentBytes += bytes
    hold.fruitlessPeriods = 0
  }

  end(to: NodeId): void {
    this.#holds.delete(to)
  }

  /** Ends the holds that a compaction up to `index` has broken. */
  compacted(index: LogIndex): void {
    for (const [to, hold] of this.#holds) if (hold.index < index) this.end(to)
  }

  tick(core: Leader, electionTicks: number): void {
    for (const [to, hold] of this.#holds) {
      const progress = core.progressOf(to)
      if (progress === undefined || (progress.state === 'replicate' && !core.absent.includes(to))) this.end(to)
      else {
        hold.index = Math.max(hold.index, progress.match)
        if (++hold.ticks % (PERIOD_TIMEOUTS * electionTicks) === 0) this.#endPeriod(to, hold, core.commit - hold.index)
      }
    }
  }

  #endPeriod(to: NodeId, hold: Hold, lag: number): void {
    hold.fruitlessPeriods = lag < hold.lag ? 0 : hold.fruitlessPeriods + 1
    hold.lag = lag
    if (hold.fruitlessPeriods > FRUITLESS_PERIODS_MAX + hold.sentBytes / INSTALLED_BYTES_PER_PERIOD) this.end(to)
  }
}
