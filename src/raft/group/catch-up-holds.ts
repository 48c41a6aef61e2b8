// SPDX-License-Identifier: Apache-2.0
// On a leader, holds the entries that follow a snapshot until its receiver has caught up. Without them, a transfer that outlasts the
// write-ahead log would be followed by another, for ever. The log's reclaimer bounds what is held (D-2880).
import type { LogIndex, NodeId } from '../core/message.ts'
import type { RaftCore } from '../core/raft-core.ts'

/** A hold ends when an installed replica acknowledges nothing for this many election timeouts. */
const IDLE_TIMEOUTS = 60

interface Hold {
  /** The receiver needs the entries after this one. */
  index: LogIndex
  sentBytes: number
  idleTicks: number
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

  begin(to: NodeId, index: LogIndex): void {
    this.#holds.set(to, { index, sentBytes: 0, idleTicks: 0 })
  }

  sent(to: NodeId, bytes: number): void {
    const hold = this.#holds.get(to)
    if (hold !== undefined) hold.sentBytes += bytes
  }

  end(to: NodeId): void {
    this.#holds.delete(to)
  }

  /** Ends the holds that a compaction up to `index` has broken. */
  compacted(index: LogIndex): void {
    for (const [to, hold] of this.#holds) if (hold.index < index) this.end(to)
  }

  tick(core: Pick<RaftCore, 'progressOf' | 'absent'>, electionTicks: number): void {
    for (const [to, hold] of this.#holds) {
      const progress = core.progressOf(to)
      if (progress === undefined || (progress.state === 'replicate' && !core.absent.includes(to))) this.end(to)
      else if (progress.match > hold.index) {
        hold.index = progress.match
        hold.idleTicks = 0
      } else if (progress.state !== 'snapshot' && ++hold.idleTicks > IDLE_TIMEOUTS * electionTicks) this.end(to)
    }
  }
}
