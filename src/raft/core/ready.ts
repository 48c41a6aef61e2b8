// SPDX-License-Identifier: Apache-2.0
// The unit of work between the core and its driver: state to persist, and messages to send afterwards.
import { assert } from '#base/assert'
import {
  type Entry,
  type HardState,
  INDEX_NONE,
  type LogIndex,
  type LogStart,
  type Message,
  NODE_NONE,
  type NodeId,
  type Term,
} from './message.ts'

export interface Ready {
  /** Written atomically with the hard state and the start. An entry replaces all stored entries at or above its index. */
  readonly entries: readonly Entry[]
  readonly hardState: HardState | undefined
  /** The new log start, if it has changed. */
  readonly start: LogStart | undefined
  /** Equal to `start` if a snapshot replaced the log. The state machine must install it durably before the log is written. */
  readonly snapshot: LogStart | undefined
  /** Whether the write needs an fsync before `advance`. Only a bare commit index does not, unless it commits a membership change. */
  readonly mustSync: boolean
  /** Sent once the write is durable. `advance` steps those addressed to this replica. */
  readonly messagesAfterPersist: readonly Message[]
  /** The term and the end of the log when this was created, which `advance` marks as durable. */
  readonly term: Term
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

/** The hard state and log start that the store has, or will have after the write in flight. */
export class Persisted {
  #hardState: HardState
  #start: LogStart
  /** The minimum commit index that must be persisted. */
  #commitRequired: LogIndex = INDEX_NONE

  constructor(hardState: HardState, start: LogStart) {
    this.#hardState = hardState
    this.#start = start
  }

  /** Whether a write is needed. A new commit index alone waits for the next write, since a restart relearns it from peers (D-207). */
  isBehind(term: Term, vote: NodeId, start: LogStart): boolean {
    const { term: writtenTerm, vote: writtenVote, commit } = this.#hardState
    return writtenTerm !== term || writtenVote !== vote || this.#start !== start || commit < this.#commitRequired
  }

  /**
   * Forces a write of this commit index. If all replicas forgot that the change is committed, they would need the removed voters to
   * relearn it.
   */
  changedMembership(index: LogIndex): void {
    this.#commitRequired = index
  }

  /** Returns the hard state to write, or undefined if it is unchanged. */
  changedHardState(now: HardState): HardState | undefined {
    const before = this.#hardState
    assert(now.term >= before.term, 'the term never goes back')
    assert(now.term > before.term || before.vote === NODE_NONE || now.vote === before.vote, 'a vote is given once in a term')
    assert(now.commit >= before.commit, 'the commit index never goes back')
    if (now.term === before.term && now.vote === before.vote && now.commit === before.commit) return undefined
    this.#hardState = now
    return now
  }

  /** Returns the log start to write, or undefined if it is unchanged. */
  changedStart(now: LogStart): LogStart | undefined {
    if (this.#start === now) return undefined
    assert(now.index > this.#start.index, 'the start of the log never goes back')
    this.#start = now
    return now
  }
}
