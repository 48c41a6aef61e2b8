// SPDX-License-Identifier: Apache-2.0
// Restricts the vote of a replica that may have lost acknowledged entries, for example with a torn tail. Its own log then no longer proves that a candidate has
// every committed entry, so it compares the candidate with the logs of all other voters, which it learns from their pre-vote requests. A voter that stays offline
// delays the election by the grace period at most (D-062).
import type { LogIndex, NodeId, Term } from '../message.ts'

/** The grace period, in election timeouts without a leader. */
export const GRACE_TIMEOUTS = 20

export interface LogEnd {
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

export class VoteGuard {
  readonly #graceTicks: number
  readonly #logEnds = new Map<NodeId, LogEnd>()
  #remainingTicks = 0

  constructor(electionTicks: number) {
    this.#graceTicks = GRACE_TIMEOUTS * electionTicks
  }

  /** Until the replica has caught up with a leader, or the grace period is over. */
  get isArmed(): boolean {
    return this.#remainingTicks > 0
  }

  arm(): void {
    this.#remainingTicks = this.#graceTicks
    this.#logEnds.clear()
  }

  disarm(): void {
    this.#remainingTicks = 0
  }

  /** A tick has passed without a leader. */
  tick(): void {
    if (this.isArmed) this.#remainingTicks--
  }

  /** Records where the log of a candidate ends. */
  observe(candidate: NodeId, end: LogEnd): void {
    if (this.isArmed) this.#logEnds.set(candidate, end)
  }

  /** Whether a candidate with this log may have the vote. The candidate may be this replica. */
  allows({ lastIndex, lastTerm }: LogEnd, otherVoters: readonly NodeId[]): boolean {
    if (!this.isArmed) return true
    return otherVoters.every((voter) => {
      const end = this.#logEnds.get(voter)
      return end !== undefined && (lastTerm > end.lastTerm || (lastTerm === end.lastTerm && lastIndex >= end.lastIndex))
    })
  }
}
