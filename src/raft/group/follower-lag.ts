// SPDX-License-Identifier: Apache-2.0
// Measures how far a follower is behind, as the age of the newest commit index of its leader that it has reached (D-2881). Appends
// carry that index. A follower that waits for a snapshot gets only heartbeats, in which the leader cannot name the term of its last
// matching entry.
import { INDEX_NONE, type LogIndex, type Message, TERM_NONE } from '../core/message.ts'

/** A replica that is in sync may lag by this many election timeouts. Any other must come within one. */
const IN_SYNC_TIMEOUTS = 10

export class FollowerLag {
  readonly #electionTicks: number
  #isInSync: boolean
  #leaderCommit: LogIndex = INDEX_NONE
  #isUnmatched = false
  /** What `#leaderCommit` was `#targetTicks` ago. */
  #target: LogIndex = INDEX_NONE
  #targetTicks = 0
  #lagTicks = 0

  /** A new replica starts in sync, so that creating a group never makes a node unready. */
  constructor(electionTicks: number, isNew: boolean) {
    this.#electionTicks = electionTicks
    this.#isInSync = isNew
  }

  get isFarBehind(): boolean {
    return !this.#isInSync && this.#lagTicks > this.#electionTicks
  }

  /** Takes a message of the current leader. */
  observe(message: Message): void {
    if (message.kind === 'appendRequest') this.#leaderCommit = message.commit
    else if (message.kind === 'heartbeatRequest') this.#isUnmatched = message.commitTerm === TERM_NONE
  }

  /** The replica is known to have every committed entry. */
  reset(): void {
    this.#isInSync = true
    this.#isUnmatched = false
    this.#leaderCommit = this.#target = INDEX_NONE
    this.#lagTicks = this.#targetTicks = 0
  }

  /** `commit` is the local commit index. */
  tick(commit: LogIndex): void {
    this.#lagTicks++
    this.#targetTicks++
    if (!this.#isUnmatched && commit >= this.#target) {
      this.#lagTicks = commit >= this.#leaderCommit ? 0 : this.#targetTicks
      if (this.#target > INDEX_NONE && this.#lagTicks <= this.#electionTicks) this.#isInSync = true
      this.#target = this.#leaderCommit
      this.#targetTicks = 0
    }
    if (this.#lagTicks > IN_SYNC_TIMEOUTS * this.#electionTicks) this.#isInSync = false
  }
}
